// Runs a fleet of services against three members, through kills and restarts. Each instance has its own client, login,
// lease and watches. Prints one JSON line for each phase, and fails if an instance loses anything.
// With -libraries, the instances use the clients of several languages instead: see libraries.go.
package main

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const patience = 90 * time.Second

var (
	server      = flag.String("server", "", "a server with etcd's flags")
	otherServer = flag.String("other", "", "each rolling restart switches between the server and this one")
	serverFlags = flag.String("flags", "", "further flags for the server")
	size        = flag.Int("instances", 5000, "size of the fleet")
	users       = flag.Int("users", 20, "number of users; 0 turns authentication off")
	ttl         = flag.Int("ttl", 10, "TTL of the leases in seconds")
	phaseList   = flag.String("phases", "idle,setting,lock,kill-leader,kill-follower,restart", "phases after the start")
)

type fleet struct {
	*cluster
	admin     *clientv3.Client
	instances []*instance
	version   int64
}

var phases = map[string]func(*fleet){
	"idle":          func(*fleet) { time.Sleep(10 * time.Second) },
	"setting":       (*fleet).publishLargeSettings,
	"lock":          (*fleet).passLock,
	"kill-leader":   func(f *fleet) { f.interrupt(f.leader(), syscall.SIGKILL, *ttl) },
	"kill-follower": func(f *fleet) { f.interrupt(f.victim(false), syscall.SIGKILL, *ttl) },
	"restart": func(f *fleet) {
		f.switchServer()
		for member := range f.members {
			f.interrupt(member, syscall.SIGTERM, 0)
		}
		time.Sleep(time.Duration(*ttl) * time.Second)
	},
}

func main() {
	// The members end with the thread that has started them.
	runtime.LockOSThread()
	flag.Parse()
	if *goDriver != "" {
		runGoDriver()
	} else if *libraryList == "" {
		runPhases()
	} else if !runLibraries() {
		os.Exit(1)
	}
}

// choose splits a comma-separated list, and rejects unknown names.
func choose[T any](kind, list string, known map[string]T) []string {
	names := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	for _, name := range names {
		if _, exists := known[name]; !exists {
			check(fmt.Errorf("unknown %s %q", kind, name))
		}
	}
	return names
}

// runPhases takes one fleet of Go clients through all phases.
func runPhases() {
	// Real instances do not share a garbage collector that scans all their stacks. So it runs between the phases.
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(int64(*size+250) << 21)
	names := choose("phase", *phaseList, phases)
	f := &fleet{cluster: newCluster(), instances: make([]*instance, *size)}
	fmt.Fprintln(os.Stderr, "after a failure, the members' logs stay in", f.dir)
	f.startAll()
	if *users > 0 {
		f.enableAuth()
	}
	f.admin = must(f.connect("root", f.endpoints...))
	f.run("start", func(f *fleet) {
		each(*size, 50, func(number int) { f.instances[number] = startInstance(f.cluster, number) })
	})
	for _, name := range names {
		f.run(name, phases[name])
	}
	f.close()
	check(os.RemoveAll(f.dir))
}

// run measures a phase, and then checks that the fleet is whole.
func (f *fleet) run(name string, phase func(*fleet)) {
	collected := time.Now()
	runtime.GC()
	// The renewals that the collection has held up must not fall into the phase.
	time.Sleep(2 * time.Since(collected))
	delay := timeScheduler()
	began := time.Now()
	before, _ := f.usage()
	ownBefore := ownCPU()
	phase(f)
	after, megabytes := f.usage()
	seconds, own, ownDelay := time.Since(began).Seconds(), ownCPU()-ownBefore, delay()
	f.publish("check")
	registrations := *size - f.count("/services/")
	locks := (*size+serviceSize-1)/serviceSize - f.count("/locks/")
	watches, sessions, gap := f.awaitSetting(), 0, int64(0)
	for _, instance := range f.instances {
		gap = max(gap, instance.gap.Swap(0))
		select {
		case <-instance.session.Done():
			sessions++
		default:
		}
	}
	round := func(value float64) float64 { return math.Round(value*100) / 100 }
	report(name, map[string]any{
		"seconds": round(seconds), "cpu_seconds": round(after - before), "resident_mb": math.Round(megabytes),
		"renewal_gap_ms": gap, "client_cpu_seconds": round(own), "client_delay_ms": ownDelay,
	}, map[string]int{"registrations": registrations, "locks": locks, "watches": watches, "sessions": sessions})
	if registrations+locks+watches+sessions > 0 {
		os.Exit(1)
	}
}

func (f *fleet) count(prefix string) (count int) {
	retry(func(ctx context.Context) error {
		response, err := f.admin.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err == nil {
			count = int(response.Count)
		}
		return err
	})
	return count
}

// publish writes the next version of the setting exactly once.
func (f *fleet) publish(value string) {
	isNext := clientv3.Compare(clientv3.Version(setting), "=", f.version)
	retry(func(ctx context.Context) error {
		_, err := f.admin.Txn(ctx).If(isNext).Then(clientv3.OpPut(setting, value)).Commit()
		return err
	})
	f.version++
}

// awaitSetting returns the number of instances that have missed a version or lost a watch.
func (f *fleet) awaitSetting() (lost int) {
	deadline := time.Now().Add(patience)
	for _, instance := range f.instances {
		for instance.version.Load() < f.version && !instance.isDeaf.Load() && time.Now().Before(deadline) {
			time.Sleep(time.Millisecond)
		}
		if instance.version.Load() < f.version || instance.isDeaf.Load() {
			lost++
		}
	}
	return lost
}

func (f *fleet) publishLargeSettings() {
	for range 5 {
		f.publish(strings.Repeat("x", 50_000))
		f.awaitSetting()
	}
}

// passLock lets up to 500 instances queue for one lock.
func (f *fleet) passLock() {
	each(min(*size, 500), 500, func(number int) {
		lock := concurrency.NewMutex(f.instances[number].session, "/queue")
		check(lock.Lock(context.Background()))
		check(lock.Unlock(context.Background()))
	})
}

// interrupt stops a member, and changes the setting while its clients move. It returns when the member serves again.
func (f *fleet) interrupt(member int, signal syscall.Signal, seconds int) {
	f.stop(member, signal)
	f.publish("a member is down")
	time.Sleep(time.Duration(seconds) * time.Second)
	f.start(member)
	f.leads(member)
	// Real instances reconnect in parallel. Here their handshakes queue for the same cores, and must not pile up.
	for deadline := time.Now().Add(patience); f.openFiles(member) < *size && time.Now().Before(deadline); {
		time.Sleep(500 * time.Millisecond)
	}
	time.Sleep(5 * time.Second)
}

// timeScheduler returns a function that tells the longest wait of a runnable goroutine since now, in milliseconds. If that
// is long, this program limits the size of the fleet.
func timeScheduler() func() float64 {
	read := func() *metrics.Float64Histogram {
		samples := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
		metrics.Read(samples)
		return samples[0].Value.Float64Histogram()
	}
	before := read()
	return func() (longest float64) {
		for bucket, count := range read().Counts {
			if count > before.Counts[bucket] {
				longest = max(longest, before.Buckets[bucket])
			}
		}
		return math.Round(longest * 1000)
	}
}

func ownCPU() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func each(count, atOnce int, work func(int)) {
	var running sync.WaitGroup
	running.Add(count)
	slots := make(chan struct{}, atOnce)
	for number := range count {
		slots <- struct{}{}
		go func() {
			defer running.Done()
			work(number)
			<-slots
		}()
	}
	running.Wait()
}

func retry(attempt func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := attempt(ctx)
	for ; err != nil && ctx.Err() == nil; err = attempt(ctx) {
		time.Sleep(100 * time.Millisecond)
	}
	check(err)
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "fleet:", err)
		os.Exit(2)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
