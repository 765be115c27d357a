// Renewals keeps leases alive with etcd's client, for scripts/bench/costs. Each has one key and a TTL of ten seconds.
// It prints a line once all of them exist. For each line of input, it then prints the renewals and the lost leases so far.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// The client renews after a third of the TTL, rounded up to its timer of half a second.
const renewalInterval = 3500 * time.Millisecond

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	list := flag.String("endpoints", "", "client addresses")
	clients := flag.Int("clients", 3000, "clients, which connect to the endpoints in turn")
	leases := flag.Int("leases", 1, "leases of each client")
	failover := flag.Bool("failover", false, "connects each client to all endpoints")
	flag.Parse()
	ctx, endpoints := context.Background(), strings.Split(*list, ",")
	var renewed, lost atomic.Int64
	var started sync.WaitGroup
	for n := range *clients {
		own := endpoints[n%len(endpoints):][:1]
		if *failover {
			own = endpoints
		}
		// Real services do not start together.
		time.Sleep(renewalInterval / time.Duration(*clients))
		started.Go(func() {
			client := must(clientv3.New(clientv3.Config{Endpoints: own, Logger: zap.NewNop()}))
			for lease := range *leases {
				id := must(client.Grant(ctx, 10)).ID
				responses := must(client.KeepAlive(ctx, id))
				must(client.Put(ctx, fmt.Sprintf("services/web/%d-%d", n, lease), "10.0.0.1:8080", clientv3.WithLease(id)))
				go func() {
					for range responses {
						renewed.Add(1)
					}
					lost.Add(1)
				}()
			}
		})
	}
	started.Wait()
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fmt.Println(renewed.Load(), lost.Load())
	}
}
