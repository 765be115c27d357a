package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Node's etcd3 waits for up to 30 seconds before it resumes a watch.
const catchUpTime = 35 * time.Second

var (
	libraryList  = flag.String("libraries", "", "run the scenarios with these instead of the phases: any of go,jetcd,node,pyetcd")
	scenarioList = flag.String("scenarios", "kill-leader,kill-follower,restart,freeze,freeze-leader,partition,outage", "with -libraries: the failures")
	routeList    = flag.String("routes", "direct,haproxy", "with -libraries: how the clients reach the members; grpc-proxy needs quorate")
	tuned        = flag.Bool("tuned", false, "with -libraries: use the client settings from docs/apps/clients.md")
)

// runLibraries runs every scenario on every route, and returns whether those that must be lossless were.
func runLibraries() bool {
	if *users < 1 {
		check(errors.New("-libraries needs at least one user"))
	}
	if *quietWatchers > 0 {
		return runQuietWatchers(choose("library", *libraryList, watcherCommands))
	}
	libraries := choose("library", *libraryList, driverCommands)
	passed := true
	for _, route := range choose("route", *routeList, routes) {
		for _, name := range choose("scenario", *scenarioList, scenarios) {
			// A new cluster and fleet each time, because a failure leaves the clients unevenly spread.
			c := newCluster()
			fmt.Fprintf(os.Stderr, "%s, %s: after a loss, the logs stay in %s\n", name, route, c.dir)
			if runScenario(c, name, route, libraries) {
				check(os.RemoveAll(c.dir))
			} else if scenarios[name].mustBeLossless || scenarios[name].proxyMustHide && hidesFreezes(route) {
				passed = false
			}
		}
	}
	return passed
}

// runScenario prints the losses of each library, and returns whether there were none.
func runScenario(c *cluster, name, route string, libraries []string) bool {
	if prepare := scenarios[name].prepare; prepare != nil {
		prepare(c)
	}
	c.startAll()
	defer c.close()
	c.enableAuth()
	endpoints, stopProxy := openRoute(c, route)
	defer stopProxy()
	var drivers []*driver
	for _, library := range libraries {
		d := startDriver(c, library, endpoints)
		defer d.stop()
		drivers = append(drivers, d)
	}
	if !awaitAll(drivers, patience, (*driver).isReady) {
		check(errors.New("the fleet has not started"))
	}

	if route == "grpc-proxy" {
		c.proxyURL = endpoints[0]
	}
	stopWriting := keepWriting(c)
	sleep(3)
	scenarios[name].inject(c)
	// Long enough for an election, and for a lease that is no longer renewed to expire.
	sleep(*ttl + 8)
	stopWriting()

	registered, writes := finalState(c)
	awaitAll(drivers, catchUpTime, func(d *driver) bool { return d.judge(registered, writes).Events == 0 })
	isLossless := true
	for _, d := range drivers {
		lost := d.judge(registered, writes)
		reportScenario(name, route, d.library, writes, lost)
		isLossless = isLossless && lost == losses{}
	}
	return isLossless
}

// keepWriting changes the busy key once a second. Writes may fail, since the key's version counts those that were applied.
func keepWriting(c *cluster) (stop func()) {
	client, done := must(c.connect("root", c.endpoints...)), make(chan struct{})
	go func() {
		defer client.Close()
		for ticks := time.Tick(time.Second); ; {
			select {
			case <-done:
				return
			case <-ticks:
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				_, _ = client.Put(ctx, "/busy", "changed")
				cancel()
			}
		}
	}()
	return func() { done <- struct{}{} }
}

// finalState changes both watched keys a last time, and returns the registrations and the number of watched writes.
func finalState(c *cluster) (keys set, writes int) {
	client := must(c.connect("root", c.endpoints...))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, key := range []string{"/busy", "/quiet"} {
		must(client.Put(ctx, key, "last"))
		writes += int(must(client.Get(ctx, key)).Kvs[0].Version)
	}
	keys = set{}
	for _, kv := range must(client.Get(ctx, "/services/", clientv3.WithPrefix())).Kvs {
		keys[string(kv.Key)] = true
	}
	return keys, writes
}

func awaitAll[T any](drivers []T, timeout time.Duration, condition func(T) bool) bool {
	deadline := time.Now().Add(timeout)
	for _, d := range drivers {
		for !condition(d) {
			if time.Now().After(deadline) {
				return false
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	return true
}
