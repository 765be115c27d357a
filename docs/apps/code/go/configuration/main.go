// Follows the settings of an application, or changes one of them.
//
//	configuration watch
//	configuration add workers 5
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const prefix = "config/shop/"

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

	switch {
	case len(os.Args) == 2 && os.Args[1] == "watch":
		for {
			err := follow(ctx, client, apply)
			if ctx.Err() != nil {
				return
			}
			log.Printf("reading everything again: %v", err)
			time.Sleep(time.Second)
		}
	case len(os.Args) == 4 && os.Args[1] == "add":
		amount, err := strconv.Atoi(os.Args[3])
		if err != nil {
			log.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if err := add(ctx, client, prefix+os.Args[2], amount); err != nil {
			log.Fatal(err)
		}
	default:
		log.Fatal("usage: configuration watch | configuration add NAME NUMBER")
	}
}

// apply is where an application takes over its new settings.
func apply(settings map[string]string, revision int64) {
	log.Printf("revision %d: %v", revision, settings)
}

// follow calls apply with all settings, and again after every change.
func follow(ctx context.Context, client *clientv3.Client, apply func(map[string]string, int64)) error {
	all, err := client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	settings := map[string]string{}
	for _, kv := range all.Kvs {
		settings[strings.TrimPrefix(string(kv.Key), prefix)] = string(kv.Value)
	}
	apply(settings, all.Header.Revision)

	// The client reconnects by itself and continues after the last change it has seen.
	changes := client.Watch(clientv3.WithRequireLeader(ctx), prefix,
		clientv3.WithPrefix(), clientv3.WithRev(all.Header.Revision+1))
	for change := range changes {
		// For example: the history was compacted while this client was disconnected.
		if err := change.Err(); err != nil {
			return err
		}
		// The changes of one transaction always arrive together.
		for _, event := range change.Events {
			name := strings.TrimPrefix(string(event.Kv.Key), prefix)
			if event.Type == clientv3.EventTypeDelete {
				delete(settings, name)
			} else {
				settings[name] = string(event.Kv.Value)
			}
		}
		apply(settings, change.Header.Revision)
	}
	return errors.New("watch ended")
}

// add changes a number without losing what others change at the same time.
func add(ctx context.Context, client *clientv3.Client, key string, amount int) error {
	for {
		current, err := client.Get(ctx, key)
		if err != nil {
			return err
		}
		number, revision := 0, int64(0) // revision 0: the key does not exist
		if len(current.Kvs) > 0 {
			revision = current.Kvs[0].ModRevision
			if number, err = strconv.Atoi(string(current.Kvs[0].Value)); err != nil {
				return err
			}
		}
		result, err := client.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
			Then(clientv3.OpPut(key, strconv.Itoa(number+amount))).
			Commit()
		if err != nil || result.Succeeded {
			return err
		}
	}
}
