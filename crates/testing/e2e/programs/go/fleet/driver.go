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

// scripts/bench/fleet installs the libraries, and sets CLASSPATH, NODE_PATH and PATH for these commands.
var driverCommands = map[string][]string{
	"go":     {must(os.Executable()), "-go-driver=instances"},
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
	*process
	library string
}

func startDriver(c *cluster, library string, endpoints []string) *driver {
	d := &driver{observations: newObservations(), library: library}
	d.process = startProcess(c, library, driverCommands[library], d.record)
	for number := range *size {
		name, lock := fmt.Sprintf("/services/%s/%d", library, number), noLock
		if number%serviceSize < 2 {
			lock = fmt.Sprintf("/locks/%s/%d", library, number/serviceSize)
		}
		d.add(name, lock)
		must(fmt.Fprintln(d.input, name, fmt.Sprint("user", number%*users), rotated(endpoints, number), lock))
	}
	return d
}

// rotated returns the endpoints of one client. Every member is first in some lists, so every failure hits connected clients.
func rotated(endpoints []string, client int) string {
	first := client % len(endpoints)
	return strings.Join(slices.Concat(endpoints[first:], endpoints[:first]), ",")
}

// process runs the clients of one library.
type process struct {
	command    *exec.Cmd
	input      io.Writer
	isStopping atomic.Bool
}

// startProcess passes each line of the output to record.
func startProcess(c *cluster, library string, words []string, record func(line string) error) *process {
	p := &process{command: c.command(library, words[0], words[1:]...)}
	p.command.Env = append(os.Environ(), "FLEET_CA="+c.dir+"/cert.pem", fmt.Sprint("FLEET_TTL=", *ttl), fmt.Sprint("FLEET_TUNED=", *tuned))
	p.input = must(p.command.StdinPipe())
	lines := bufio.NewScanner(must(p.command.StdoutPipe()))
	check(p.command.Start())
	go func() {
		for lines.Scan() && !p.isStopping.Load() {
			check(record(lines.Text()))
		}
		if !p.isStopping.Load() {
			check(fmt.Errorf("the %s driver has exited", library))
		}
	}()
	return p
}

func (p *process) stop() {
	p.isStopping.Store(true)
	kill(p.command)
}
