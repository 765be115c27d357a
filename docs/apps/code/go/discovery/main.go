// Registers an instance of a service, or follows the instances that are alive.
//
//	discovery register web-1 10.0.0.1:8080
//	discovery watch
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	prefix = "services/web/"
	ttl    = 10 // seconds until a dead instance disappears
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ","),
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	var run func() error
	switch {
	case len(os.Args) == 4 && os.Args[1] == "register":
		run = func() error { return register(ctx, client, prefix+os.Args[2], os.Args[3]) }
	case len(os.Args) == 2 && os.Args[1] == "watch":
		run = func() error { return follow(ctx, client) }
	default:
		log.Fatal("usage: discovery register NAME ADDRESS | discovery watch")
	}
	for {
		err := run()
		if ctx.Err() != nil {
			return
		}
		log.Printf("starting again: %v", err)
		time.Sleep(time.Second)
	}
}

// register keeps a key alive until ctx ends or the lease is lost.
func register(ctx context.Context, client *clientv3.Client, key, address string) error {
	lease, err := client.Grant(ctx, ttl)
	if err != nil {
		return err
	}
	// Deletes the key at once when the program ends. After a crash the lease expires.
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		client.Revoke(ctx, lease.ID)
	}()
	if _, err := client.Put(ctx, key, address, clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	log.Printf("registered %s = %s", key, address)
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return err
	}
	for range renewals {
	}
	return errors.New("lease lost")
}

// follow prints the instances, and again after every change.
func follow(ctx context.Context, client *clientv3.Client) error {
	all, err := client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	instances := map[string]string{}
	for _, kv := range all.Kvs {
		instances[strings.TrimPrefix(string(kv.Key), prefix)] = string(kv.Value)
	}
	log.Printf("instances: %v", instances)

	// Begins right after the revision that was read, so that no change is missed.
	// WithRequireLeader ends the watch if its member loses contact with the cluster.
	changes := client.Watch(clientv3.WithRequireLeader(ctx), prefix,
		clientv3.WithPrefix(), clientv3.WithRev(all.Header.Revision+1))
	for change := range changes {
		// For example: the history was compacted while this client was disconnected.
		if err := change.Err(); err != nil {
			return err
		}
		for _, event := range change.Events {
			name := strings.TrimPrefix(string(event.Kv.Key), prefix)
			if event.Type == clientv3.EventTypeDelete {
				delete(instances, name)
			} else {
				instances[name] = string(event.Kv.Value)
			}
		}
		log.Printf("instances: %v", instances)
	}
	return errors.New("watch ended")
}
