package main

import (
	"context"
	crypto "crypto/rand"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// clients has connections to all members.
type clients []*clientv3.Client

func (all clients) any() *clientv3.Client { return all[rand.IntN(len(all))] }

func parallel(workers, total int, work func(n int)) {
	var group sync.WaitGroup
	for worker := range workers {
		group.Go(func() {
			for n := worker; n < total; n += workers {
				work(n)
			}
		})
	}
	group.Wait()
}

func key(prefix string, n int) string { return fmt.Sprintf("%s%07d", prefix, n) }

// value is random in its first half, and compresses in its second.
func value(bytes int) string {
	random := make([]byte, bytes/2)
	crypto.Read(random)
	return string(random) + strings.Repeat("status: ready\n", bytes/28+1)
}

// fill writes keys in transactions, and returns the last revision.
func fill(client *clientv3.Client, prefix string, keys, bytes int) int64 {
	parallel(4, keys/50, func(batch int) {
		var puts []clientv3.Op
		for n := range 50 {
			puts = append(puts, clientv3.OpPut(key(prefix, 50*batch+n), value(bytes)))
		}
		must(client.Txn(ctx).Then(puts...).Commit())
	})
	return must(client.Get(ctx, prefix)).Header.Revision
}

// requests sends what applications send, `scale` times a base amount of each.
func requests(c *cluster, scale int) {
	admin := c.admin()
	defer admin.Close()
	leader := connect(admin.Endpoints()[0], c.user)
	defer leader.Close()
	parallel(1, 700*scale, func(n int) { must(leader.Put(ctx, key("/t/lone/", n%300), value(180))) })

	var all clients
	for n := range 9 {
		all = append(all, connect(c.urls[n%len(c.urls)], c.user))
		defer all[n].Close()
	}
	for _, workload := range []func(clients, int){singleKeys, transactions, ranges, kubernetes, watches, leases, locks} {
		workload(all, scale)
		must(admin.Compact(ctx, must(admin.Put(ctx, "/t/end", "")).Header.Revision))
	}
}

func singleKeys(all clients, scale int) {
	for workers, total := range map[int]int{1: 400, 6: 1000, 150: 8000} {
		parallel(workers, total*scale, func(int) { must(all.any().Put(ctx, key("/t/k/", rand.IntN(20_000)), value(20+rand.IntN(600)))) })
		parallel(workers, total*scale, func(n int) {
			options := []clientv3.OpOption{clientv3.WithSerializable()}[:n%3/2]
			must(all.any().Get(ctx, key("/t/k/", rand.IntN(20_000)), options...))
		})
	}
	parallel(6, 300*scale, func(n int) { must(all.any().Delete(ctx, key("/t/k/", n))) })
	parallel(3, 80*scale, func(n int) {
		must(all.any().Put(ctx, key("/t/large/", n%20), value(rand.IntN(300_000))))
		must(all.any().Get(ctx, key("/t/large/", n%20)))
	})
}

func transactions(all clients, scale int) {
	parallel(12, 200*scale, func(int) {
		var puts []clientv3.Op
		for part := range 1 + rand.IntN(100) {
			puts = append(puts, clientv3.OpPut(key("/t/x/", 100*rand.IntN(900)+part), value(150)))
		}
		must(all.any().Txn(ctx).Then(puts...).Commit())
	})
	parallel(20, 500*scale, func(int) {
		must(concurrency.NewSTM(all.any(), func(stm concurrency.STM) error {
			from, to := key("/t/account/", rand.IntN(700)), key("/t/account/", 700+rand.IntN(700))
			stm.Put(from, stm.Get(to))
			stm.Put(to, fmt.Sprint(len(stm.Get(from))))
			return nil
		}))
	})
	parallel(10, 300*scale, func(n int) {
		must(all.any().Txn(ctx).Then(clientv3.OpGet(key("/t/x/", n), clientv3.WithRange("/t/x0"), clientv3.WithLimit(40))).Commit())
	})
	must(all.any().Delete(ctx, "/t/x/", clientv3.WithPrefix()))
}

func ranges(all clients, scale int) {
	old := fill(all[0], "/t/r/", 8000, 350)
	fill(all[0], "/t/r/", 5000, 350)
	for range 150 {
		fill(all[0], "/t/busy/", 50, 60)
	}
	middle := fill(all[0], "/t/busy/", 50, 60) - 100
	for _, options := range [][]clientv3.OpOption{
		{}, {clientv3.WithKeysOnly()}, {clientv3.WithCountOnly()}, {clientv3.WithLimit(300)}, {clientv3.WithRev(old)},
		{clientv3.WithRev(old), clientv3.WithKeysOnly()}, {clientv3.WithMinModRev(old + 1)},
		{clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend), clientv3.WithLimit(20)},
	} {
		parallel(2, 4*scale, func(int) { must(all.any().Get(ctx, "/t/r/", append(options, clientv3.WithPrefix())...)) })
	}
	parallel(4, 100*scale, func(n int) {
		must(all.any().Get(ctx, "/t/busy/", clientv3.WithPrefix(), clientv3.WithRev(middle*int64(n%2))))
	})
}

// kubernetes sends the requests of API servers: guarded writes, lists in pages, and watches with previous values.
func kubernetes(all clients, scale int) {
	const prefix = "/t/registry/"
	watching, stop := context.WithCancel(ctx)
	defer stop()
	for _, client := range all[:3] {
		go drain(client.Watch(clientv3.WithRequireLeader(watching), prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify()))
	}
	events := must(all[0].Grant(ctx, 600)).ID
	parallel(8, 200*scale, func(n int) {
		client, pod, revision := all[n%3], key(prefix+"pods/default/web-", n), int64(0)
		guarded := func(op clientv3.Op) {
			unchanged := clientv3.Compare(clientv3.ModRevision(pod), "=", revision)
			revision = must(client.Txn(ctx).If(unchanged).Then(op).Else(clientv3.OpGet(pod)).Commit()).Header.Revision
		}
		for _, bytes := range []int{500, 3000, 8000, 8000} {
			guarded(clientv3.OpPut(pod, value(bytes)))
		}
		must(client.Get(ctx, pod))
		must(client.Put(ctx, key(prefix+"events/", n), value(600), clientv3.WithLease(events)))
		if n%2 == 0 {
			guarded(clientv3.OpDelete(pod))
		}
		if n%20 == 0 {
			must(client.Get(ctx, prefix+"pods/", clientv3.WithPrefix(), clientv3.WithLimit(200), clientv3.WithRev(revision)))
			check(client.RequestProgress(clientv3.WithRequireLeader(watching)))
		}
	})
	must(all[0].Revoke(ctx, events))
	must(all[0].Delete(ctx, prefix, clientv3.WithPrefix()))
}

func drain(responses clientv3.WatchChan) {
	for range responses {
	}
}

// await returns after a watch has delivered this many events.
func await(responses clientv3.WatchChan, events int) {
	for events > 0 {
		response, isOpen := <-responses
		if !isOpen {
			check(fmt.Errorf("a watch has ended"))
		}
		check(response.Err())
		events -= len(response.Events)
	}
}

func watches(all clients, scale int) {
	watching, stop := context.WithCancel(ctx)
	defer stop()
	last := fill(all[0], "/t/w/", 3000, 100)
	var shared []clientv3.WatchChan
	for n := range 300 {
		shared = append(shared, all.any().Watch(watching, "/t/w/settings", clientv3.WithRev(last+1)))
		go drain(all.any().Watch(watching, key("/t/w/", n), clientv3.WithPrefix()))
	}
	for n := range 25 * scale {
		last = must(all.any().Put(ctx, "/t/w/settings", value(200))).Header.Revision
		must(all.any().Put(ctx, key("/t/w/", n), value(200)))
	}
	for _, responses := range shared {
		await(responses, 25*scale)
	}
	parallel(4, 500*scale, func(int) { await(all.any().Watch(watching, "/t/w/settings", clientv3.WithRev(last-4)), 3) })
	first := fill(all[0], "/t/replayed/", 50, 100)
	fill(all[0], "/t/replayed/", 15_000, 700)
	parallel(2, 2*scale, func(int) {
		await(all.any().Watch(watching, "/t/replayed/", clientv3.WithPrefix(), clientv3.WithRev(first+1), clientv3.WithPrevKV()), 15_000)
	})
	deletions := all[0].Watch(watching, "/t/replayed/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-deletions
	must(all[0].Delete(ctx, "/t/replayed/", clientv3.WithPrefix()))
	await(deletions, 15_000)
}

func leases(all clients, scale int) {
	ids := make([]clientv3.LeaseID, 400*scale)
	parallel(16, len(ids), func(n int) {
		client := all[n%len(all)]
		ids[n] = must(client.Grant(ctx, 20)).ID
		must(client.Put(ctx, key("/t/services/", n), "10.0.0.1:80", clientv3.WithLease(ids[n])))
	})
	parallel(24, 5*len(ids), func(n int) { must(all.any().KeepAliveOnce(ctx, ids[n%len(ids)])) })
	parallel(8, len(ids), func(n int) {
		must(all.any().TimeToLive(ctx, ids[n]))
		must(all.any().Revoke(ctx, ids[n]))
	})
	// These are renewed on a timer, and expire afterwards.
	renewing, stop := context.WithTimeout(ctx, time.Duration(1+scale)*time.Second)
	defer stop()
	parallel(8, 300, func(n int) {
		client := all[n%len(all)]
		must(client.KeepAlive(renewing, must(client.Grant(ctx, 3)).ID))
	})
	<-renewing.Done()
}

func locks(all clients, scale int) {
	parallel(5, 5, func(n int) {
		session := must(concurrency.NewSession(all[n]))
		defer session.Close()
		mutex := concurrency.NewMutex(session, "/t/lock")
		for range 60 * scale {
			check(mutex.Lock(ctx))
			check(mutex.Unlock(ctx))
		}
	})
}

func logins(c *cluster) {
	parallel(4, 400, func(n int) {
		client := connect(c.urls[n%len(c.urls)], c.user)
		defer client.Close()
		must(client.Get(ctx, "/t/none"))
	})
}
