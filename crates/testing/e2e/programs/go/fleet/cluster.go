package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// cluster is three members on loopback, with TLS for clients.
type cluster struct {
	dir       string
	server    string
	endpoints []string
	peerURLs  []string
	tls       *tls.Config
	members   [3]*exec.Cmd
	endedCPU  float64
	// Set by the scenarios that need them.
	flags []string
	relay *relay
	// Set if a gRPC proxy sends all clients to one member.
	proxyURL string
}

func newCluster() *cluster {
	c := &cluster{dir: must(os.MkdirTemp("", "quorate-fleet-")), server: *server}
	// An address of its own, so that neither another run nor an outgoing connection takes the port of a stopped member.
	pid := os.Getpid()
	host := net.IPv4(127, byte(128+pid>>16), byte(pid>>8), byte(pid))
	for member := range c.members {
		c.endpoints = append(c.endpoints, fmt.Sprintf("https://%s:%d", host, 12379+100*member))
		c.peerURLs = append(c.peerURLs, fmt.Sprintf("http://%s:%d", host, 12380+100*member))
	}
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IPAddresses: []net.IP{host}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	// Java rejects a certificate whose issuer has no name.
	template.Subject = pkix.Name{CommonName: "fleet"}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))})
	check(os.WriteFile(c.dir+"/cert.pem", certificate, 0o600))
	check(os.WriteFile(c.dir+"/key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}), 0o600))
	// The same key exchange for every server.
	c.tls = &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519}}
	c.tls.RootCAs.AppendCertsFromPEM(certificate)
	return c
}

func (c *cluster) start(member int) {
	name, clients, peers := fmt.Sprint("m", member), c.endpoints[member], c.peerURLs[member]
	listenPeers := peers
	if c.relay != nil {
		listenPeers = c.relay.memberURLs[member]
	}
	command := c.command(name, c.server, slices.Concat([]string{
		"--name", name, "--data-dir", c.dir + "/" + name, "--log-level", "warn",
		"--cert-file", c.dir + "/cert.pem", "--key-file", c.dir + "/key.pem",
		"--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", listenPeers, "--initial-advertise-peer-urls", peers,
		"--initial-cluster", fmt.Sprintf("m0=%s,m1=%s,m2=%s", c.peerURLs[0], c.peerURLs[1], c.peerURLs[2]),
	}, c.flags, strings.Fields(*serverFlags))...)
	check(command.Start())
	c.members[member] = command
}

// switchServer makes the next starts an upgrade or a rollback, if there is another server.
func (c *cluster) switchServer() {
	if c.server != *server {
		c.server = *server
	} else if *otherServer != "" {
		c.server = *otherServer
	}
}

// command prepares a process that logs to the cluster's directory and exits with this program.
func (c *cluster) command(name, program string, arguments ...string) *exec.Cmd {
	command := exec.Command(program, arguments...)
	command.Stderr = must(os.OpenFile(c.dir+"/"+name+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return command
}

func kill(command *exec.Cmd) {
	check(command.Process.Kill())
	_ = command.Wait() // The status is that of the signal.
}

// startAll starts the members and waits for a leader.
func (c *cluster) startAll() {
	for member := range c.members {
		c.start(member)
	}
	c.leader()
}

func (c *cluster) killAll() {
	for member, command := range c.members {
		if command != nil {
			c.stop(member, syscall.SIGKILL)
		}
	}
}

func (c *cluster) close() {
	c.killAll()
	if c.relay != nil {
		c.relay.close()
	}
}

func (c *cluster) stop(member int, signal syscall.Signal) {
	command := c.members[member]
	check(command.Process.Signal(signal))
	_ = command.Wait() // The status is that of the signal.
	c.endedCPU += (command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds()
	c.members[member] = nil
}

// connect returns a client with the library's default settings.
func (c *cluster) connect(user string, endpoints ...string) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: endpoints, TLS: c.tls, Logger: zap.NewNop(), DialTimeout: patience}
	if *users > 0 {
		config.Username, config.Password = user, "password of "+user
	}
	return clientv3.New(config)
}

// leads waits until a member serves, and returns whether it is the leader.
func (c *cluster) leads(member int) (leads bool) {
	retry(func(ctx context.Context) error {
		client, err := c.connect("root", c.endpoints[member])
		if err != nil {
			return err
		}
		defer client.Close()
		if _, err := client.Get(ctx, "health"); err != nil {
			return err
		}
		status, err := client.Status(ctx, c.endpoints[member])
		leads = err == nil && status.Leader == status.Header.MemberId
		return err
	})
	return leads
}

func (c *cluster) leader() int {
	for member := 0; ; member = (member + 1) % len(c.members) {
		if c.leads(member) {
			return member
		}
	}
}

// victim returns the leader or a follower. Behind a gRPC proxy, it is the member in use, which first gets that role.
func (c *cluster) victim(leads bool) int {
	leader := c.leader()
	if c.proxyURL == "" && leads {
		return leader
	} else if c.proxyURL == "" {
		return (leader + 1) % len(c.members)
	}
	ids := []uint64{c.memberID(c.endpoints[0]), c.memberID(c.endpoints[1]), c.memberID(c.endpoints[2])}
	used := slices.Index(ids, c.memberID(c.proxyURL))
	if leads != (used == leader) {
		successor := used
		if !leads {
			successor = (used + 1) % len(c.members)
		}
		client := must(c.connect("root", c.endpoints[leader]))
		defer client.Close()
		must(client.MoveLeader(context.Background(), ids[successor]))
		// The proxy may have left the member during the transfer.
		return c.victim(leads)
	}
	return used
}

// memberID returns the ID of the member that serves an endpoint.
func (c *cluster) memberID(endpoint string) uint64 {
	client := must(c.connect("root", endpoint))
	defer client.Close()
	return must(client.Get(context.Background(), "health")).Header.MemberId
}

func (c *cluster) openFiles(member int) int {
	return len(must(os.ReadDir(fmt.Sprintf("/proc/%d/fd", c.members[member].Process.Pid))))
}

// usage returns the CPU seconds and the resident megabytes of all members.
func (c *cluster) usage() (cpu, megabytes float64) {
	for _, member := range c.members {
		if member != nil {
			stat := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", member.Process.Pid))))
			fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
			number := func(field int) float64 { return must(strconv.ParseFloat(fields[field], 64)) }
			cpu += (number(11) + number(12)) / 100
			megabytes += number(21) * float64(os.Getpagesize()) / 1e6
		}
	}
	return cpu + c.endedCPU, megabytes
}

func (c *cluster) enableAuth() {
	ctx, admin := context.Background(), must(c.connect("root", c.endpoints...))
	defer admin.Close()
	must(admin.RoleAdd(ctx, "service"))
	must(admin.RoleGrantPermission(ctx, "service", "/", "0", clientv3.PermissionType(clientv3.PermReadWrite)))
	add := func(user, role string) {
		must(admin.UserAdd(ctx, user, "password of "+user))
		must(admin.UserGrantRole(ctx, user, role))
	}
	each(*users, 4, func(user int) { add(fmt.Sprint("user", user), "service") })
	add("root", "root")
	must(admin.AuthEnable(ctx))
}
