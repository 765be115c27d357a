package main

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const password = "training"

type cluster struct {
	urls      []string
	arguments [][]string
	members   []*exec.Cmd
	// user is empty without authentication.
	user string
}

func freeAddress() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return listener.Addr().String()
}

func command(program string, arguments ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(programs, program), arguments...)
	// The user's ETCD_* variables could point at a real cluster.
	cmd.Env = []string{"HOME=" + scratch}
	cmd.Dir = scratch
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func run(program string, arguments ...string) {
	var errors strings.Builder
	cmd := command(program, arguments...)
	cmd.Stderr = &errors
	if err := cmd.Run(); err != nil {
		check(fmt.Errorf("%s: %w: %s", cmd, err, &errors))
	}
}

func startServer(arguments ...string) *exec.Cmd {
	cmd := command("quorate", arguments...)
	output := must(os.CreateTemp(scratch, "*.log"))
	defer output.Close()
	cmd.Stderr = output
	check(cmd.Start())
	return cmd
}

// stopServer waits for the exit, at which the program writes its counters.
func stopServer(cmd *exec.Cmd) {
	check(cmd.Process.Signal(syscall.SIGTERM))
	if err := cmd.Wait(); err != nil {
		status := cmd.ProcessState.Sys().(syscall.WaitStatus)
		// A build without counters ends by the signal.
		if !status.Signaled() || status.Signal() != syscall.SIGTERM {
			check(fmt.Errorf("%s: %w", cmd, err))
		}
	}
}

func startCluster(size int, scheme string, flags ...string) *cluster {
	c := &cluster{}
	var peers []string
	for n := range size {
		client, peer := scheme+"://"+freeAddress(), scheme+"://"+freeAddress()
		c.urls, peers = append(c.urls, client), append(peers, fmt.Sprintf("m%d=%s", n, peer))
		c.arguments = append(c.arguments, append([]string{
			fmt.Sprintf("--name=m%d", n), "--data-dir=" + must(os.MkdirTemp(scratch, "member")),
			"--listen-client-urls=" + client, "--advertise-client-urls=" + client,
			"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer,
		}, flags...))
	}
	for n := range size {
		c.arguments[n] = append(c.arguments[n], "--initial-cluster="+strings.Join(peers, ","))
		c.members = append(c.members, startServer(c.arguments[n]...))
	}
	c.await()
	return c
}

// await returns when each member serves.
func (c *cluster) await() {
	for _, url := range c.urls {
		client := connect(url, "")
		_, err := client.Get(ctx, "none")
		for attempt := 0; err != nil && attempt < 100; attempt++ {
			time.Sleep(200 * time.Millisecond)
			_, err = client.Get(ctx, "none")
		}
		check(err)
		client.Close()
	}
}

// restart lets each member load its store, and the first one catch up from the log.
func (c *cluster) restart() {
	for n, member := range c.members {
		stopServer(member)
		if n == 0 {
			client := connect(c.urls[1], "")
			fill(client, "/t/missed/", 20_000, 300)
			client.Close()
		}
		c.members[n] = startServer(c.arguments[n]...)
		c.await()
	}
}

func (c *cluster) stop() {
	for _, member := range c.members {
		stopServer(member)
	}
}

func connect(url, user string) *clientv3.Client {
	config := clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()}
	if user != "" {
		config.Username, config.Password = user, password
	}
	if strings.HasPrefix(url, "https") {
		// The members have made their own certificates.
		config.TLS = &tls.Config{InsecureSkipVerify: true}
	}
	return must(clientv3.New(config))
}

// admin returns a client of the leader that may do everything.
func (c *cluster) admin() *clientv3.Client {
	user := ""
	if c.user != "" {
		user = "root"
	}
	for _, url := range c.urls {
		client := connect(url, user)
		if status := must(client.Status(ctx, url)); status.Leader == status.Header.MemberId {
			return client
		}
		client.Close()
	}
	time.Sleep(time.Second)
	return c.admin()
}

func (c *cluster) enableAuth() {
	admin := c.admin()
	defer admin.Close()
	for n := range 300 {
		name := fmt.Sprint("tenant", n)
		must(admin.RoleAdd(ctx, name))
		must(admin.RoleGrantPermission(ctx, name, "/"+name+"/", "/"+name+"0", clientv3.PermissionType(clientv3.PermReadWrite)))
		must(admin.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true}))
		must(admin.UserGrantRole(ctx, name, name))
	}
	for _, name := range []string{"root", "app"} {
		must(admin.UserAdd(ctx, name, password))
		must(admin.RoleAdd(ctx, name))
		must(admin.UserGrantRole(ctx, name, name))
	}
	must(admin.RoleGrantPermission(ctx, "app", "/t/", "/t0", clientv3.PermissionType(clientv3.PermReadWrite)))
	must(admin.AuthEnable(ctx))
	c.user = "app"
}
