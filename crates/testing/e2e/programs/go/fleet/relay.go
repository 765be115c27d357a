package main

import (
	"fmt"
	"net"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"
)

// relay carries the traffic between members, so that it can partition one of them without root privileges.
type relay struct {
	listeners []net.Listener
	// Where the members listen instead of their advertised peer URLs.
	memberURLs []string
	isolated   atomic.Pointer[isolation]
}

type isolation struct{ member, pid int }

func startRelay(peerURLs []string) *relay {
	r := &relay{}
	for member, url := range peerURLs {
		listener := must(net.Listen("tcp", strings.TrimPrefix(url, "http://")))
		target := *listener.Addr().(*net.TCPAddr)
		target.Port++
		r.listeners = append(r.listeners, listener)
		r.memberURLs = append(r.memberURLs, "http://"+target.String())
		go func() {
			for caller, err := listener.Accept(); err == nil; caller, err = listener.Accept() {
				go r.serve(caller, member, target.String())
			}
		}()
	}
	return r
}

func (r *relay) serve(caller net.Conn, member int, target string) {
	defer caller.Close()
	callee, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	// All members call from the same address, so only the socket's owner tells them apart.
	socket := string(must(exec.Command("ss", "-Htnp", "src", caller.RemoteAddr().String(), "dst", caller.LocalAddr().String()).Output()))
	isBlocked := func() bool {
		isolated := r.isolated.Load()
		return isolated != nil && (isolated.member == member || strings.Contains(socket, fmt.Sprintf("pid=%d,", isolated.pid)))
	}
	go forward(caller, callee, isBlocked)
	forward(callee, caller, isBlocked)
}

// forward holds data back while the link is blocked, as TCP does when packets are dropped.
func forward(from, to net.Conn, isBlocked func() bool) {
	defer to.Close()
	buffer := make([]byte, 32<<10)
	for {
		length, readErr := from.Read(buffer)
		for isBlocked() {
			time.Sleep(100 * time.Millisecond)
		}
		if _, err := to.Write(buffer[:length]); err != nil || readErr != nil {
			return
		}
	}
}

func (r *relay) close() {
	for _, listener := range r.listeners {
		check(listener.Close())
	}
}
