package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func proxies(c *cluster) {
	for _, command := range []string{"grpc-proxy", "gateway"} {
		address := freeAddress()
		proxy := startServer(command, "start", "--listen-addr="+address, "--endpoints="+strings.TrimPrefix(c.urls[0], "http://"))
		through := &cluster{urls: []string{"http://" + address}}
		through.await()
		all := clients{connect(through.urls[0], "")}
		singleKeys(all, 1)
		if command == "grpc-proxy" {
			watches(all, 1)
			leases(all, 1)
		}
		all[0].Close()
		stopServer(proxy)
	}
}

type object = map[string]any

func read(response *http.Response, err error) {
	check(err)
	defer response.Body.Close()
	if body := must(io.ReadAll(response.Body)); response.StatusCode != http.StatusOK {
		check(fmt.Errorf("%s: %s", response.Request.URL, body))
	}
}

func overJSON(url string) {
	post := func(path string, request object) {
		read(http.Post(url+"/v3/"+path, "application/json", bytes.NewReader(must(json.Marshal(request)))))
	}
	parallel(2, 1500, func(n int) {
		name := []byte(key("/t/json/", n%500))
		put := object{"key": name, "value": []byte(value(100 << (n % 8)))}
		post("kv/put", put)
		post("kv/range", object{"key": name})
		post("kv/txn", object{"success": []object{{"request_put": put}}})
		if n%50 == 0 {
			post("kv/range", object{"key": []byte("/t/json/"), "range_end": []byte("/t/json0")})
			read(http.Get(url + "/metrics"))
			read(http.Get(url + "/health"))
		}
	})
}

func maintenance(c *cluster) {
	admin := c.admin()
	defer admin.Close()
	fill(admin, "/t/m/", 30_000, 250)
	last := fill(admin, "/t/m/", 30_000, 250)
	must(admin.HashKV(ctx, c.urls[0], 0))
	snapshot := must(os.MkdirTemp(scratch, "snapshot"))
	run("quoratectl", "--endpoints="+c.urls[0], "snapshot", "save", snapshot+"/db")
	run("quorateutl", "snapshot", "status", snapshot+"/db")
	run("quorateutl", "snapshot", "restore", snapshot+"/db", "--data-dir="+snapshot+"/restored")
	must(admin.Compact(ctx, last, clientv3.WithCompactPhysical()))
	must(admin.Defragment(ctx, c.urls[0]))
}

func tools(c *cluster) {
	admin := c.admin()
	defer admin.Close()
	fill(admin, "/t/tools/", 6000, 400)
	for _, line := range []string{
		"get --prefix /t/tools/", "get --prefix /t/tools/ -w json", "get --prefix /t/tools/ -w fields",
		"get --prefix /t/tools/ --hex", "get --prefix /t/tools/ --stream", "search no-such-text", "tree /t/tools/", "du /t/",
		"history --prefix /t/tools/ --limit=5000", "export /t/tools/ -o keys.json", "export /t/tools/ -o keys.yaml",
		"import keys.json --prefix=/t/json/", "import keys.yaml --prefix=/t/yaml/",
	} {
		run("quoratectl", append(strings.Fields(line), "--endpoints="+c.urls[0])...)
	}
}
