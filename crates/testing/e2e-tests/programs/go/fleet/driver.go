package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
)

// scripts/bench-fleet installs the libraries, and sets CLASSPATH, NODE_PATH and PATH for these commands.
var driverCommands = map[string][]string{
	"jetcd":  {"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "Instance"},
	"node":   {"node", "../fleet/instance.cjs"},
	"pyetcd": {"python3", "../fleet/instance.py"},
}

// driver is the process that runs all instances of one library.
//
// Each line of its input starts an instance: "NAME USER ENDPOINT,… LOCK". The instance registers the key NAME, watches
// /busy and /quiet, and competes for LOCK unless that is "-". It never registers again, so every loss stays visible.
//
// Each line of its output is a NAME and what that instance has observed: "ready", "event REVISION", "lost" for its
// registration, "locked" or "unlocked".
type driver struct {
	*observations
	library    string
	command    *exec.Cmd
	isStopping atomic.Bool
}

func startDriver(c *cluster, library string, endpoints []string) *driver {
	words := driverCommands[library]
	d := &driver{observations: newObservations(), library: library, command: c.command(library, words[0], words[1:]...)}
	d.command.Env = append(os.Environ(), "FLEET_CA="+c.dir+"/cert.pem", fmt.Sprint("FLEET_TTL=", *ttl), fmt.Sprint("FLEET_TUNED=", *tuned))
	input, output := must(d.command.StdinPipe()), must(d.command.StdoutPipe())
	check(d.command.Start())
	go d.read(output)
	for number := range *size {
		name, lock := fmt.Sprintf("/services/%s/%d", library, number), noLock
		if number%serviceSize < 2 {
			lock = fmt.Sprintf("/locks/%s/%d", library, number/serviceSize)
		}
		d.add(name, lock)
		// Every member is first in some lists, so every failure hits connected clients.
		first := number % len(endpoints)
		rotated := strings.Join(slices.Concat(endpoints[first:], endpoints[:first]), ",")
		must(fmt.Fprintln(input, name, fmt.Sprint("user", number%*users), rotated, lock))
	}
	return d
}

func (d *driver) read(output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan() && !d.isStopping.Load(); {
		check(d.record(lines.Text()))
	}
	if !d.isStopping.Load() {
		check(fmt.Errorf("the %s driver has exited", d.library))
	}
}

func (d *driver) stop() {
	d.isStopping.Store(true)
	kill(d.command)
}
