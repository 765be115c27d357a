// Command proxybursts sends bursts of watches, leases, writes and cancellations over one connection of etcd's client.
//
// Usage: proxybursts ENDPOINT SIZE
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The client renews a lease after a third of its TTL. The test waits for no renewal of that kind, so this can be long.
const ttlSeconds = 600

// burst runs size calls at once, and ends the program if one fails.
func burst(name string, size int, call func(number int) error) {
	var done sync.WaitGroup
	for number := range size {
		done.Go(func() {
			if err := call(number); err != nil {
				log.Fatalf("%s %d: %v", name, number, err)
			}
		})
	}
	done.Wait()
	fmt.Printf("%d %s\n", size, name)
}

func main() {
	size, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[1:2]})
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	key := func(number int) string { return fmt.Sprintf("bursts/%d", number) }

	watches := make([]clientv3.WatchChan, size)
	burst("distinct watches", size, func(number int) error {
		watches[number] = client.Watch(ctx, key(number), clientv3.WithCreatedNotify())
		if response := <-watches[number]; !response.Created || response.Canceled {
			return fmt.Errorf("not created: %v", response.Err())
		}
		return nil
	})
	leases := make([]clientv3.LeaseID, size)
	burst("grants", size, func(number int) error {
		lease, err := client.Grant(ctx, ttlSeconds)
		if err == nil {
			leases[number] = lease.ID
		}
		return err
	})
	// The client sends the renewals of all new leases together, in a frame each.
	burst("renewals", size, func(number int) error {
		renewals, err := client.KeepAlive(ctx, leases[number])
		if err == nil && <-renewals == nil {
			return errors.New("the client gave up the lease")
		}
		return err
	})
	burst("canceled reads", size, func(number int) error {
		short, cancel := context.WithTimeout(ctx, time.Duration(number%200)*time.Millisecond)
		defer cancel()
		if _, err := client.Get(short, key(number)); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		return nil
	})
	burst("puts", size, func(number int) error {
		_, err := client.Put(ctx, key(number), "value", clientv3.WithLease(leases[number]))
		return err
	})
	burst("events", size, func(number int) error {
		if response := <-watches[number]; len(response.Events) != 1 || string(response.Events[0].Kv.Key) != key(number) {
			return fmt.Errorf("received %v: %v", response.Events, response.Err())
		}
		return nil
	})
}
