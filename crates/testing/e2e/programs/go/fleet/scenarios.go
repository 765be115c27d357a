package main

import (
	"syscall"
	"time"
)

// scenario is a failure that the fleets of the libraries go through.
type scenario struct {
	// Whether a loss fails the run. In the other scenarios, the outcome depends on the clients' settings.
	mustBeLossless bool
	// Whether a loss fails the run on a route that hides freezes.
	proxyMustHide bool
	// Runs before the members start, if set.
	prepare func(*cluster)
	inject  func(*cluster)
}

var scenarios = map[string]scenario{
	"kill-leader": {mustBeLossless: true, inject: func(c *cluster) { c.stop(c.victim(true), syscall.SIGKILL) }},
	"kill-follower": {
		mustBeLossless: true,
		prepare:        func(c *cluster) { c.flags = []string{"--auth-token-ttl", "10"} },
		inject: func(c *cluster) {
			// Until every token is older than its TTL.
			sleep(12)
			c.stop(c.victim(false), syscall.SIGKILL)
		},
	},
	"restart":       {mustBeLossless: true, inject: restartInTurn},
	"freeze":        {proxyMustHide: true, inject: func(c *cluster) { freeze(c, c.victim(false)) }},
	"freeze-leader": {proxyMustHide: true, inject: func(c *cluster) { freeze(c, c.victim(true)) }},
	"partition": {
		prepare: func(c *cluster) { c.relay = startRelay(c.peerURLs) },
		inject: func(c *cluster) {
			leader := c.victim(true)
			c.relay.isolated.Store(&isolation{member: leader, pid: c.members[leader].Process.Pid})
			sleep(*ttl + 10)
			c.relay.isolated.Store(nil)
		},
	},
	"outage": {inject: func(c *cluster) {
		c.killAll()
		sleep(15)
		c.startAll()
	}},
}

func restartInTurn(c *cluster) {
	c.switchServer()
	for member := range c.members {
		c.stop(member, syscall.SIGTERM)
		c.start(member)
		c.leads(member)
		sleep(5)
	}
}

func freeze(c *cluster, member int) {
	process := c.members[member].Process
	check(process.Signal(syscall.SIGSTOP))
	sleep(max(40, *ttl+10))
	check(process.Signal(syscall.SIGCONT))
}

func sleep(seconds int) {
	time.Sleep(time.Duration(seconds) * time.Second)
}
