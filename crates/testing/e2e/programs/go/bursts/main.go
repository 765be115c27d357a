// Sends bursts with Go's clientv3, ten times as large as usual, and checks that the client loses nothing.
//
// ENDPOINTS has the address of a member, or of a reverse proxy in front of it. The program enables authentication, and
// disables it again.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Calls at a time. A member allows 10,000 on a connection, and reverse proxies about 100 by default.
var burst = flag.Int("burst", 9000, "calls at a time")

func check(step string, err error) {
	if err != nil {
		log.Fatalf("%s: %v", step, err)
	}
}

func connect(user string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   strings.Split(os.Getenv("ENDPOINTS"), ","),
		DialTimeout: time.Minute,
		Username:    user,
		Password:    user,
		Logger:      zap.NewNop(),
	})
	check("connect", err)
	return client
}

// together runs a step count times at once.
func together(name string, count int, step func(number int) error) {
	var group sync.WaitGroup
	for number := range count {
		group.Go(func() {
			check(name, step(number))
		})
	}
	group.Wait()
	fmt.Printf("%s: %d\n", name, count)
}

// cancelCalls gives up calls that wait for a lock.
func cancelCalls(ctx context.Context, client *clientv3.Client, prefix string) {
	_, err := client.Put(ctx, prefix+"lock/holder", "")
	check("put", err)
	lease, err := client.Grant(ctx, 600)
	check("grant", err)
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	var sent atomic.Int64
	together("cancelled calls", *burst, func(int) error {
		stream, err := client.ActiveConnection().NewStream(waiting, &grpc.StreamDesc{}, "/v3lockpb.Lock/Lock")
		if err != nil {
			return err
		}
		// Has the fields of a LockRequest, which is not part of the client's module: a name and a lease.
		if err := stream.SendMsg(&mvccpb.KeyValue{Key: []byte(prefix + "lock"), CreateRevision: int64(lease.ID)}); err != nil {
			return err
		}
		if sent.Add(1) == int64(*burst) {
			cancel()
		}
		if err := stream.RecvMsg(&pb.PutResponse{}); status.Code(err) != codes.Canceled {
			return fmt.Errorf("the call was not cancelled: %v", err)
		}
		return nil
	})
}

// expireToken sends large puts with a token that is not valid.
func expireToken(ctx context.Context, client *clientv3.Client, prefix string) {
	_, err := client.UserAdd(ctx, "root", "root")
	check("add root", err)
	_, err = client.UserGrantRole(ctx, "root", "root")
	check("grant root", err)
	_, err = client.AuthEnable(ctx)
	check("enable authentication", err)
	// clientv3 would log in and repeat each put, up to 100 times.
	plain, err := grpc.NewClient(client.Endpoints()[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
	check("connect", err)
	defer plain.Close()
	expired := metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, "expired.1")
	put := &pb.PutRequest{Key: []byte(prefix + "large"), Value: make([]byte, 1<<20)}
	together("large puts with an expired token", 100, func(int) error {
		_, err := pb.NewKVClient(plain).Put(expired, put)
		if !errors.Is(rpctypes.Error(err), rpctypes.ErrInvalidAuthToken) {
			return fmt.Errorf("the client would not log in again: %v", err)
		}
		return nil
	})
	root := connect("root")
	defer root.Close()
	_, err = root.AuthDisable(ctx)
	check("disable authentication", err)
	_, err = client.UserDelete(ctx, "root")
	check("delete root", err)
}

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	client := connect("")
	defer client.Close()
	prefix := fmt.Sprintf("bursts/%d/", time.Now().UnixNano())

	// clientv3 would resume a watch on a new connection, and hide the loss of the first one.
	watch, err := pb.NewWatchClient(client.ActiveConnection()).Watch(ctx)
	check("watch", err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(prefix + "end")}}
	check("watch", watch.Send(&pb.WatchRequest{RequestUnion: create}))
	_, err = watch.Recv()
	check("watch", err)

	together("puts", *burst, func(number int) error {
		_, err := client.Put(ctx, fmt.Sprint(prefix, number), "value")
		return err
	})
	together("renewed leases", *burst, func(int) error {
		lease, err := client.Grant(ctx, 600)
		if err != nil {
			return err
		}
		renewals, err := client.KeepAlive(ctx, lease.ID)
		if err == nil && <-renewals == nil {
			err = errors.New("the client has given up a lease")
		}
		return err
	})
	cancelCalls(ctx, client, prefix)

	_, err = client.Put(ctx, prefix+"end", "")
	check("put", err)
	_, err = watch.Recv()
	check("the watch from before the bursts", err)
	expireToken(ctx, client, prefix)
}
