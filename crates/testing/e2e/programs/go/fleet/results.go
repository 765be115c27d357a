package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
)

var label = flag.String("label", "", "print results for scripts/bench/charts, under this server and round, such as etcd.1")

// emit prints the result of a case as one line of JSON.
func emit(name string, result any) {
	if *label != "" {
		result = map[string]any{
			"workload": "fleet",
			"label":    name + "/3." + *label,
			"command":  "fleet " + strings.Join(os.Args[1:], " "),
			"phases":   []any{},
			"figures":  result,
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(result))
}

// report prints the result of a phase.
func report(phase string, figures map[string]any, lost map[string]int) {
	if *label == "" {
		figures["phase"], figures["lost"] = phase, lost
	} else {
		for kind, count := range lost {
			figures["lost "+kind] = count
		}
	}
	emit(fmt.Sprintf("fleet-%d-%d-%s", *size, *users, phase), figures)
}

// reportScenario prints what one library has lost in a scenario.
func reportScenario(scenario, route, library string, writes int, lost losses) {
	name := fmt.Sprintf("library-%s-%d-%s-%s", library, *size, scenario, route)
	if *tuned {
		name += "-tuned"
	}
	emit(name, struct {
		Scenario string `json:"scenario"`
		Route    string `json:"route"`
		Library  string `json:"library"`
		Expected int    `json:"expected_events"`
		losses
	}{scenario, route, library, writes * *size, lost})
}
