package main

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
)

const haproxyExample = "../../../../../config/proxies/haproxy.cfg"

// startHAProxy runs the manual's example configuration in front of the cluster, and returns its process and its URL.
func startHAProxy(c *cluster) (*exec.Cmd, string) {
	config := string(must(os.ReadFile(haproxyExample)))
	replace := func(text, replacement string) {
		if !strings.Contains(config, text) {
			check(fmt.Errorf("%s no longer contains %q", haproxyExample, text))
		}
		config = strings.ReplaceAll(config, text, replacement)
	}
	address := must(url.Parse(c.endpoints[0])).Hostname() + ":23790"
	replace("bind :23790", "bind "+address)
	for member, endpoint := range c.endpoints {
		replace(fmt.Sprintf("10.0.0.%d:2379", member+1), must(url.Parse(endpoint)).Host+" check-ssl verify none")
	}
	check(os.WriteFile(c.dir+"/haproxy.cfg", []byte(config), 0o600))
	command := c.command("haproxy", "haproxy", "-db", "-f", c.dir+"/haproxy.cfg")
	check(command.Start())
	// The login waits until HAProxy is listening.
	_ = must(c.connect("root", "https://"+address)).Close()
	return command, "https://" + address
}
