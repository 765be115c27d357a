package main

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
)

const haproxyExample = "../../../../../config/proxies/haproxy.cfg"

// routes has the proxy for each way to the members.
var routes = map[string]func(c *cluster, address string) *exec.Cmd{"direct": nil, "haproxy": haproxy, "grpc-proxy": grpcProxy}

// hidesFreezes returns whether a route saves all clients from a frozen member. After HAProxy has closed its connection,
// Node's default circuit breaker can keep a client away for too long.
func hidesFreezes(route string) bool {
	return route == "grpc-proxy" || route == "haproxy" && *tuned
}

// openRoute returns the endpoints for clients, and a function that stops their proxy.
func openRoute(c *cluster, route string) (endpoints []string, stop func()) {
	if routes[route] == nil {
		return c.endpoints, func() {}
	}
	address := must(url.Parse(c.endpoints[0])).Hostname() + ":23790"
	command := routes[route](c, address)
	check(command.Start())
	// The login waits until the proxy is listening.
	_ = must(c.connect("root", "https://"+address)).Close()
	return []string{"https://" + address}, func() { kill(command) }
}

// grpcProxy prepares Quorate's proxy with its default settings. With TLS, that of etcd requires client certificates.
func grpcProxy(c *cluster, address string) *exec.Cmd {
	certificate := c.dir + "/cert.pem"
	return c.command("grpc-proxy", c.server, "grpc-proxy", "start",
		"--endpoints", strings.Join(c.endpoints, ","), "--listen-addr", address, "--advertise-client-url", address,
		"--cacert", certificate, "--cert-file", certificate, "--key-file", c.dir+"/key.pem", "--data-dir", c.dir+"/proxy")
}

// haproxy prepares HAProxy with the manual's example configuration.
func haproxy(c *cluster, address string) *exec.Cmd {
	config := string(must(os.ReadFile(haproxyExample)))
	replace := func(text, replacement string) {
		if !strings.Contains(config, text) {
			check(fmt.Errorf("%s no longer contains %q", haproxyExample, text))
		}
		config = strings.ReplaceAll(config, text, replacement)
	}
	replace("bind 127.0.0.1:23790", "bind "+address)
	for member, endpoint := range c.endpoints {
		replace(fmt.Sprintf("10.0.0.%d:2379", member+1), must(url.Parse(endpoint)).Host+" check-ssl verify none")
	}
	check(os.WriteFile(c.dir+"/haproxy.cfg", []byte(config), 0o600))
	return c.command("haproxy", "haproxy", "-db", "-f", c.dir+"/haproxy.cfg")
}
