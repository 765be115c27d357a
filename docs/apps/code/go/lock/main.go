// Writes a report while holding a lock, so that only one program writes it at a time.
//
//	lock NAME SECONDS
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
	"go.etcd.io/etcd/client/v3/concurrency"
)

const ttl = 10 // seconds until the lock of a dead program is free

var errLost = errors.New("lost the lock, nothing written")

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: lock NAME SECONDS")
	}
	work, err := time.ParseDuration(os.Args[2] + "s")
	if err != nil {
		log.Fatal(err)
	}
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
	if err := report(ctx, client, os.Args[1], work); err != nil {
		log.Fatalf("%s: %v", os.Args[1], err)
	}
}

func report(ctx context.Context, client *clientv3.Client, name string, work time.Duration) error {
	// The session renews a lease. The lock belongs to that lease.
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl))
	if err != nil {
		return err
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, "locks/report")
	if err := mutex.Lock(ctx); err != nil {
		return err
	}

	// The revision that created the lock's key is the fencing token: later holders have larger ones.
	held, err := client.Get(ctx, mutex.Key())
	if err != nil {
		return err
	}
	if len(held.Kvs) == 0 {
		return errLost
	}
	token := held.Kvs[0].CreateRevision
	log.Printf("%s: has the lock, token %d", name, token)

	select { // the work
	case <-time.After(work):
	case <-session.Done():
		return errLost
	case <-ctx.Done():
		return ctx.Err()
	}

	// The write happens only if the lock is still the same one.
	result, err := client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(mutex.Key()), "=", token)).
		Then(clientv3.OpPut("report", "written by "+name)).
		Commit()
	if err != nil {
		return err
	}
	if !result.Succeeded {
		return errLost
	}
	log.Printf("%s: report written", name)
	return nil
}
