// One side of a TLS connection, on the socket that is the standard input. Prints the key exchange and five received bytes.
//
//	peer client|server CA CERTIFICATE KEY
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	config := &tls.Config{
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(os.Args[3], os.Args[4]))},
		RootCAs:      authority,
		ClientCAs:    authority,
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ServerName:   "localhost",
	}
	side := tls.Client
	if os.Args[1] == "server" {
		side = tls.Server
	}
	connection := side(must(net.FileConn(os.Stdin)), config)
	connection.SetDeadline(time.Now().Add(time.Minute))
	received := make([]byte, 5)
	must(io.ReadFull(connection, received))
	fmt.Println(connection.ConnectionState().CurveID, string(received))
}
