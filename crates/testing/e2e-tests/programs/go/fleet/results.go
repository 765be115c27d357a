package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
)

var label = flag.String("label", "", "print results for scripts/charts, under this server and round, such as etcd.1")

// report prints the result of a phase as one line of JSON.
func report(phase string, figures map[string]any, lost map[string]int) {
	line := figures
	if *label == "" {
		line["phase"], line["lost"] = phase, lost
	} else {
		for kind, count := range lost {
			figures["lost "+kind] = count
		}
		line = map[string]any{
			"workload": "fleet",
			"label":    fmt.Sprintf("fleet-%d-%d-%s/3.%s", *size, *users, phase, *label),
			"command":  "fleet " + strings.Join(os.Args[1:], " "),
			"phases":   []any{},
			"figures":  figures,
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(line))
}

// reportScenario prints what one library has lost in a scenario as one line of JSON.
func reportScenario(scenario, route, library string, writes int, lost losses) {
	check(json.NewEncoder(os.Stdout).Encode(struct {
		Scenario string `json:"scenario"`
		Route    string `json:"route"`
		Library  string `json:"library"`
		Expected int    `json:"expected_events"`
		losses
	}{scenario, route, library, writes * *size, lost}))
}
