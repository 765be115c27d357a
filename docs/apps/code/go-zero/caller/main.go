// Finds a go-zero service, and calls it.
//
//	caller orders.yaml
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/zeromicro/go-zero/core/conf"
	"github.com/zeromicro/go-zero/zrpc"
	health "google.golang.org/grpc/health/grpc_health_v1"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: caller FILE")
	}
	var config zrpc.RpcClientConf
	conf.MustLoad(os.Args[1], &config)
	connection := zrpc.MustNewClient(config).Conn()
	response, err := health.NewHealthClient(connection).Check(context.Background(), &health.HealthCheckRequest{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(response.Status)
}
