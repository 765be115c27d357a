// Training runs the load from which scripts/release makes the compiler's profile.
//
//	training DIRECTORY
//
// DIRECTORY has quorate, quoratectl and quorateutl. The compiler optimizes code for size if the training never reaches it, so
// everything whose speed matters has to run here. Members listen on loopback.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"
)

var (
	ctx      = context.Background()
	programs string
	scratch  string
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: training DIRECTORY")
	}
	programs = os.Args[1]
	scratch = must(os.MkdirTemp("", "quorate-training"))
	time.AfterFunc(time.Hour, func() { check(fmt.Errorf("the training has not ended in an hour")) })

	step("three members", func() {
		c := startCluster(3, "http")
		requests(c, 4)
		proxies(c)
		overJSON(c.urls[0])
		c.restart()
		requests(c, 1)
		c.stop()
	})
	step("TLS and passwords", func() {
		c := startCluster(3, "https", "--auto-tls", "--peer-auto-tls", "--audit-output=stderr", "--quota-prefixes=/t/=1GiB")
		c.enableAuth()
		logins(c)
		requests(c, 1)
		c.stop()
	})
	step("fjall", func() {
		c := startCluster(1, "http", "--storage-backend=fjall")
		requests(c, 1)
		maintenance(c)
		c.stop()
	})
	step("backups and tools", func() {
		backup := scratch + "/backup"
		check(os.Mkdir(backup, 0o700))
		c := startCluster(1, "http", "--backup-destination="+backup, "--storage-memory-bytes=33554432")
		requests(c, 1)
		tools(c)
		maintenance(c)
		c.stop()
		run("quorateutl", "backup", "verify", "--from="+backup)
	})
	check(os.RemoveAll(scratch))
}

func step(name string, work func()) {
	began := time.Now()
	work()
	log.Printf("trained with %s in %.0f s", name, time.Since(began).Seconds())
}

// check ends the training after an error, because its profile would be incomplete.
func check(err error) {
	if err != nil {
		log.Panicf("%v; the logs of the members are in %s", err, scratch)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
