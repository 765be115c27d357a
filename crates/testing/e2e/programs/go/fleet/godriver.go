package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	grpcresolver "google.golang.org/grpc/resolver"
)

var goDriver = flag.String("go-driver", "", "internal: be the driver of Go's instances or watchers")

// runGoDriver speaks the protocol of driver.go or quiet.go, and leaves all recovery to the library.
func runGoDriver() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if words := strings.Fields(lines.Text()); *goDriver == "watchers" {
			startResolvers(words[0], words[1], words[2:])
		} else {
			startGoInstance(words[0], words[1], words[2], words[3])
		}
	}
}

func connectGo(user, endpoints string, logger *zap.Logger) *clientv3.Client {
	config := clientv3.Config{
		Endpoints: strings.Split(endpoints, ","), TLS: &tls.Config{RootCAs: x509.NewCertPool()},
		Username: user, Password: "password of " + user, Logger: logger,
	}
	config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("FLEET_CA"))))
	if os.Getenv("FLEET_TUNED") == "true" {
		config.DialKeepAliveTime, config.DialKeepAliveTimeout = 10*time.Second, 5*time.Second
	}
	return must(clientv3.New(config))
}

func startGoInstance(name, user, endpoints, lock string) {
	ctx, client := context.Background(), connectGo(user, endpoints, zap.NewNop())
	session := must(concurrency.NewSession(client, concurrency.WithTTL(must(strconv.Atoi(os.Getenv("FLEET_TTL"))))))
	must(client.Put(ctx, name, "up", clientv3.WithLease(session.Lease())))
	for _, key := range []string{"/busy", "/quiet"} {
		responses := client.Watch(ctx, key, clientv3.WithCreatedNotify())
		last := <-responses
		go func() {
			for last = range responses {
				for _, event := range last.Events {
					fmt.Println(name, "event", event.Kv.ModRevision)
				}
			}
			log.Println(name, key, last.Err())
		}()
	}
	go func() {
		if lock != noLock && acquire(session, lock) {
			fmt.Println(name, "locked")
		}
		<-session.Done()
		log.Println(name, "has lost its session")
		fmt.Println(name, "unlocked")
		fmt.Println(name, "lost")
	}()
	fmt.Println(name, "ready")
}

// acquire waits for a lock until the session ends.
func acquire(session *concurrency.Session, lock string) bool {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-session.Done()
		cancel()
	}()
	for ; ctx.Err() == nil; sleep(1) {
		err := concurrency.NewMutex(session, lock).Lock(ctx)
		if err == nil {
			return true
		}
		log.Println(lock, err)
	}
	return false
}

// startResolvers runs etcd's resolver for gRPC on each service.
func startResolvers(user, endpoints string, services []string) {
	client := connectGo(user, endpoints, zap.New(resolverLog{Core: zapcore.NewNopCore(), services: services}))
	builder := must(resolver.NewBuilder(client))
	for _, service := range services {
		target := grpcresolver.Target{URL: url.URL{Scheme: builder.Scheme(), Path: "/" + service}}
		must(builder.Build(target, addressReport{service: service}, grpcresolver.BuildOptions{}))
	}
}

// addressReport takes the place of the gRPC connection that a resolver updates.
type addressReport struct {
	grpcresolver.ClientConn
	service string
}

func (r addressReport) UpdateState(state grpcresolver.State) error {
	if len(state.Endpoints) == 1 {
		fmt.Println(r.service, "ready")
	} else {
		fmt.Println(r.service, "changed")
	}
	return nil
}

// resolverLog notices the end of a resolver's watch, which the library reveals only by a warning about its target.
type resolverLog struct {
	zapcore.Core
	services []string
}

func (resolverLog) Enabled(level zapcore.Level) bool {
	return level >= zapcore.WarnLevel
}

func (l resolverLog) With([]zapcore.Field) zapcore.Core {
	return l
}

func (l resolverLog) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return checked.AddCore(entry, l)
}

func (l resolverLog) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	var target string
	var cause error
	for _, field := range fields {
		if field.Key == "target" {
			target = field.String
		} else if err, isError := field.Interface.(error); isError {
			cause = err
		}
	}
	if !slices.Contains(l.services, target) {
		return nil
	}
	log.Println(target, entry.Message, cause)
	if errors.Is(cause, rpctypes.ErrCompacted) {
		fmt.Println(target, "compacted")
	} else {
		fmt.Println(target, "ended")
	}
	return nil
}
