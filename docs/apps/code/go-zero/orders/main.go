// A go-zero service that registers itself, and follows its settings.
//
//	orders orders.yaml
package main

import (
	"log"
	"os"

	"github.com/zeromicro/go-zero/core/conf"
	configurator "github.com/zeromicro/go-zero/core/configcenter"
	"github.com/zeromicro/go-zero/core/configcenter/subscriber"
	"github.com/zeromicro/go-zero/zrpc"
	"google.golang.org/grpc"
)

type settings struct {
	Limit int
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: orders FILE")
	}
	var config zrpc.RpcServerConf
	conf.MustLoad(os.Args[1], &config)

	source := config.Etcd
	source.Key = "shop/settings/orders"
	center := configurator.MustNewConfigCenter[settings](
		configurator.Config{Type: "yaml"}, subscriber.MustNewEtcdSubscriber(source))
	show := func() {
		if current, err := center.GetConfig(); err == nil {
			log.Printf("the limit is %d", current.Limit)
		}
	}
	center.AddListener(show)
	show()

	// go-zero adds gRPC's health service. A real server registers its own services here.
	zrpc.MustNewServer(config, func(*grpc.Server) {}).Start()
}
