package main

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	setting     = "/config/app"
	serviceSize = 10
)

// instance is one copy of a service. It never registers or watches again, so every loss stays visible.
type instance struct {
	client  *clientv3.Client
	session *concurrency.Session
	// The last version of the setting that arrived, with none missing before it.
	version atomic.Int64
	// Whether one of its watches has ended.
	isDeaf atomic.Bool
	// The longest time between two confirmed renewals in this phase, in milliseconds.
	gap atomic.Int64
}

// startInstance registers an instance, and watches its service and the setting. One in each service takes a lock.
func startInstance(c *cluster, number int) *instance {
	ctx, service := context.Background(), fmt.Sprintf("/services/%d/", number/serviceSize)
	client := must(c.connect(fmt.Sprint("user", number%max(*users, 1)), c.endpoints...))
	i := &instance{client: client, session: must(concurrency.NewSession(client, concurrency.WithTTL(*ttl)))}
	go i.timeRenewals(must(client.KeepAlive(ctx, i.session.Lease())))
	i.watch(service, func(*clientv3.Event) {})
	i.watch(setting, func(event *clientv3.Event) { i.version.CompareAndSwap(event.Kv.Version-1, event.Kv.Version) })
	must(client.Put(ctx, fmt.Sprint(service, number), "192.0.2.1:80", clientv3.WithLease(i.session.Lease())))
	if number%serviceSize == 0 {
		check(concurrency.NewMutex(i.session, fmt.Sprint("/locks/", number)).Lock(ctx))
	}
	return i
}

func (i *instance) watch(prefix string, receive func(*clientv3.Event)) {
	responses := i.client.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	last := <-responses
	go func() {
		for last = range responses {
			for _, event := range last.Events {
				receive(event)
			}
		}
		fmt.Fprintln(os.Stderr, "a watch has ended:", last.Err())
		i.isDeaf.Store(true)
	}()
}

func (i *instance) timeRenewals(renewals <-chan *clientv3.LeaseKeepAliveResponse) {
	last := time.Now()
	for range renewals {
		i.gap.Store(max(i.gap.Load(), time.Since(last).Milliseconds()))
		last = time.Now()
	}
	fmt.Fprintln(os.Stderr, "a session has ended; its last renewal was at", last.Format(time.StampMilli))
}
