package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	writesPerSecond    = 1000
	compactionInterval = 10 * time.Second
)

var quietWatchers = flag.Int("quiet-watchers", 0, "with -libraries: run this many quiet watchers of each through compactions, instead of the scenarios")

var watcherCommands = map[string][]string{
	"go":     {must(os.Executable()), "-go-driver=watchers"},
	"jetcd":  {"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "Watchers"},
	"pyetcd": {"python3", "-B", "../fleet/watchers.py"},
}

// watchers is the process that runs all quiet watchers of one library.
//
// Each line of its input starts a client: "USER ENDPOINT,… SERVICE…". For each SERVICE, the client reads the keys under
// "SERVICE/", and watches them from the next revision on. It never reads them again, so every loss stays visible.
//
// Each line of its output is a SERVICE and what its watcher has observed: "ready", "changed", "compacted" if it was
// canceled because of a compaction, or "ended" for any other end.
type watchers struct {
	*process
	library  string
	mutex    sync.Mutex
	observed map[string]set
}

func serviceName(library string, number int) string {
	return fmt.Sprintf("/services/%s-%d", library, number)
}

func startWatchers(c *cluster, library string) *watchers {
	w := &watchers{library: library, observed: map[string]set{"ready": {}, "changed": {}, "compacted": {}, "ended": {}}}
	w.process = startProcess(c, library, watcherCommands[library], w.record)
	for client := range min(*size, *quietWatchers) {
		words := []string{fmt.Sprint("user", client%*users), rotated(c.endpoints, client)}
		for number := client; number < *quietWatchers; number += *size {
			words = append(words, serviceName(library, number))
		}
		must(fmt.Fprintln(w.input, strings.Join(words, " ")))
	}
	return w
}

func (w *watchers) record(line string) error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	service, observation, _ := strings.Cut(line, " ")
	if w.observed[observation] == nil {
		return fmt.Errorf("unexpected output from a driver: %q", line)
	}
	w.observed[observation][service] = true
	return nil
}

// count returns the number of watchers that have made any of the observations.
func (w *watchers) count(observations ...string) int {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	services := set{}
	for _, observation := range observations {
		maps.Copy(services, w.observed[observation])
	}
	return len(services)
}

// runQuietWatchers prints the losses of each library, and returns whether there were none.
func runQuietWatchers(libraries []string) bool {
	c := newCluster()
	fmt.Fprintln(os.Stderr, "after a loss, the logs stay in", c.dir)
	passed := watchThroughFailures(c, libraries)
	if passed {
		check(os.RemoveAll(c.dir))
	}
	return passed
}

func watchThroughFailures(c *cluster, libraries []string) bool {
	c.startAll()
	defer c.close()
	c.enableAuth()
	admin := must(c.connect("root", c.endpoints...))
	defer admin.Close()
	addAddress(admin, libraries, "192.0.2.1:80")

	var all []*watchers
	for _, library := range libraries {
		w := startWatchers(c, library)
		defer w.stop()
		all = append(all, w)
	}
	if !awaitAll(all, patience, func(w *watchers) bool { return w.count("ready") == *quietWatchers }) {
		check(errors.New("the watchers have not started"))
	}

	load := startChurn(admin)
	time.Sleep(compactionInterval + 2*time.Second)
	restartInTurn(c)
	leader := c.leader()
	c.stop(leader, syscall.SIGKILL)
	time.Sleep(compactionInterval)
	c.start(leader)
	c.leads(leader)
	time.Sleep(compactionInterval)
	rate := load.stop()

	for _, w := range all {
		if early := w.count("changed"); early > 0 {
			check(fmt.Errorf("%d watchers of %s have reported a change that never happened", early, w.library))
		}
	}
	addAddress(admin, libraries, "192.0.2.2:80")
	awaitAll(all, catchUpTime, func(w *watchers) bool { return w.count("changed", "compacted", "ended") == *quietWatchers })
	passed := true
	for _, w := range all {
		canceled, missed := w.count("compacted", "ended"), *quietWatchers-w.count("changed")
		emit(fmt.Sprintf("watchers-%s-%d", w.library, *quietWatchers), map[string]any{
			"library": w.library, "watchers": *quietWatchers, "canceled": canceled, "canceled_by_compaction": w.count("compacted"),
			"missed_final_change": missed, "writes_per_second": rate, "compactions": load.compactions.Load(),
		})
		passed = passed && canceled+missed == 0
	}
	return passed
}

// addAddress adds an instance to every service, in the format of etcd's resolver.
func addAddress(admin *clientv3.Client, libraries []string, address string) {
	for _, library := range libraries {
		each(*quietWatchers, 20, func(number int) {
			retry(func(ctx context.Context) error {
				_, err := admin.Put(ctx, serviceName(library, number)+"/"+address, fmt.Sprintf(`{"Addr":%q}`, address))
				return err
			})
		})
	}
}

// churn creates and deletes keys that nobody watches, and compacts all history at intervals.
type churn struct {
	began               time.Time
	cancel              context.CancelFunc
	writes, compactions atomic.Int64
}

func startChurn(admin *clientv3.Client) *churn {
	const writers = 50
	ctx, cancel := context.WithCancel(context.Background())
	load := &churn{began: time.Now(), cancel: cancel}
	// A turn that is late is made up for, so that a failover does not lower the rate.
	repeat := func(interval time.Duration, turn func(context.Context)) {
		for due := load.began.Add(interval); ctx.Err() == nil; due = due.Add(interval) {
			time.Sleep(time.Until(due))
			limited, done := context.WithTimeout(ctx, 5*time.Second)
			turn(limited)
			done()
		}
	}
	// They sort before and after the watched keys.
	prefixes := []string{"/jobs", "/locks", "/sessions", "/tasks"}
	for writer := range writers {
		go repeat(2*writers*time.Second/writesPerSecond, func(ctx context.Context) {
			key := fmt.Sprintf("%s/%016x", prefixes[writer%len(prefixes)], rand.Uint64())
			for _, operation := range []clientv3.Op{clientv3.OpPut(key, "busy"), clientv3.OpDelete(key)} {
				if _, err := admin.Do(ctx, operation); err == nil {
					load.writes.Add(1)
				}
			}
		})
	}
	go repeat(compactionInterval, func(ctx context.Context) {
		response, err := admin.Get(ctx, "health")
		if err == nil {
			_, err = admin.Compact(ctx, response.Header.Revision)
		}
		if err == nil {
			load.compactions.Add(1)
		}
	})
	return load
}

// stop returns the number of successful writes per second.
func (load *churn) stop() float64 {
	load.cancel()
	return math.Round(float64(load.writes.Load()) / time.Since(load.began).Seconds())
}
