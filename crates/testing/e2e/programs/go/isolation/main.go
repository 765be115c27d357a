// Writes through all members with Go's clientv3 while one of them is cut off from the others.
//
// Each write expects the version that the one before has left. A write that was repeated although it had been executed
// is therefore found. Prints the number of writes and failures, and the longest time that a write took. Exits with
// status 1 after a repeated write, or after a failed one if STRICT is set.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Limit for one write, as in most applications.
const timeout = 5 * time.Second

type result struct {
	writes, failures int
	slowest          time.Duration
	lastError        error
}

func main() {
	seconds, err := strconv.Atoi(os.Getenv("SECONDS"))
	if err != nil {
		log.Fatal("SECONDS must be a number: ", err)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   strings.Split(os.Getenv("ENDPOINTS"), ","),
		DialTimeout: timeout,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	end := time.Now().Add(time.Duration(seconds) * time.Second)
	results := make([]result, 20)
	var workers sync.WaitGroup
	for worker := range results {
		workers.Go(func() {
			results[worker] = write(client, fmt.Sprintf("isolation/%d/%d", os.Getpid(), worker), end)
		})
	}
	workers.Wait()

	var total result
	for _, one := range results {
		total.writes += one.writes
		total.failures += one.failures
		total.slowest = max(total.slowest, one.slowest)
		if one.lastError != nil {
			total.lastError = one.lastError
		}
	}
	fmt.Printf("%d writes, %d failed, slowest %v, last error: %v\n",
		total.writes, total.failures, total.slowest.Round(time.Millisecond), total.lastError)
	if total.writes == 0 || (total.failures > 0 && os.Getenv("STRICT") != "") {
		os.Exit(1)
	}
}

// Increments the version of a key until `end`.
func write(client *clientv3.Client, key string, end time.Time) (own result) {
	version := int64(0)
	for time.Now().Before(end) {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		began := time.Now()
		written, err := client.Txn(ctx).
			If(clientv3.Compare(clientv3.Version(key), "=", version)).
			Then(clientv3.OpPut(key, "value")).
			Commit()
		cancel()
		own.writes++
		own.slowest = max(own.slowest, time.Since(began))
		switch {
		case err != nil:
			own.failures++
			own.lastError = err
			// The write may still be executed, at any time.
			key += "+"
			version = 0
		case !written.Succeeded:
			log.Fatalf("%s does not have version %d: a write was executed twice", key, version)
		default:
			version++
		}
	}
	return own
}
