// Registers a plain gRPC server, and calls it through etcd's resolver.
//
//	resolver serve ADDRESS
//	resolver call
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
)

const service = "shop/services/stock"

func main() {
	files := transport.TLSInfo{
		TrustedCAFile: os.Getenv("ETCDCTL_CACERT"),
		CertFile:      os.Getenv("ETCDCTL_CERT"),
		KeyFile:       os.Getenv("ETCDCTL_KEY"),
	}
	tlsConfig, err := files.ClientConfig()
	if err != nil {
		log.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ","),
		TLS:                  tlsConfig,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	switch {
	case len(os.Args) == 3 && os.Args[1] == "serve":
		err = serve(client, os.Args[2])
	case len(os.Args) == 2 && os.Args[1] == "call":
		err = call(client)
	default:
		log.Fatal("usage: resolver serve ADDRESS | resolver call")
	}
	if err != nil {
		log.Fatal(err)
	}
}

func serve(client *clientv3.Client, address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	go func() {
		// The library does not register again after it has lost its lease.
		for {
			log.Print(register(client, address))
			time.Sleep(time.Second)
		}
	}()
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	return server.Serve(listener)
}

// register returns when the instance is no longer listed.
func register(client *clientv3.Client, address string) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(30))
	if err != nil {
		return err
	}
	defer session.Close()
	manager, err := endpoints.NewManager(client, service)
	if err != nil {
		return err
	}
	instance := endpoints.Endpoint{Addr: address}
	if err := manager.AddEndpoint(client.Ctx(), service+"/"+address, instance, clientv3.WithLease(session.Lease())); err != nil {
		return err
	}
	<-session.Done()
	return fmt.Errorf("lost the lease of %s", address)
}

func call(client *clientv3.Client) error {
	builder, err := resolver.NewBuilder(client)
	if err != nil {
		return err
	}
	connection, err := grpc.NewClient("etcd:///"+service, grpc.WithResolvers(builder),
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"round_robin"}`),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	response, err := grpc_health_v1.NewHealthClient(connection).Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	fmt.Println(response.Status)
	return nil
}
