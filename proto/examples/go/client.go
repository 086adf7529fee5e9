// Provides an instance of a service, and prints the service's instances after each change.
//
//	go run . SERVER SERVICE IP PORT
//
// Needs the package that protoc makes of nacre/naming/v1/naming.proto (see ../../README.md).
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"client/naming"
)

// Until a broken stream is opened again.
const retryAfter = time.Second

// hold keeps the instance registered: whenever the stream breaks, it is opened again.
func hold(registry naming.NamingServiceClient, request *naming.HoldInstanceRequest) {
	for {
		stream, err := registry.HoldInstance(context.Background(), request)
		for err == nil {
			if _, err = stream.Recv(); err == nil {
				fmt.Println("registered")
			}
		}
		fmt.Println("not registered:", status.Code(err))
		time.Sleep(retryAfter)
	}
}

// follow prints the instances now, and after each change. Nothing is lost while the server is away.
func follow(registry naming.NamingServiceClient, service *naming.Service) {
	var revision uint64
	for {
		request := &naming.SubscribeRequest{Service: service, AfterRevision: revision}
		stream, err := registry.Subscribe(context.Background(), request)
		for err == nil {
			var state *naming.SubscribeResponse
			if state, err = stream.Recv(); err == nil {
				revision = state.Revision
				show(state.Instances)
			}
		}
		fmt.Println("not subscribed:", status.Code(err))
		time.Sleep(retryAfter)
	}
}

func show(instances []*naming.Instance) {
	var addresses []string
	for _, each := range instances {
		addresses = append(addresses, fmt.Sprintf("%s:%d", each.Ip, each.Port))
	}
	slices.Sort(addresses)
	fmt.Println("instances:", strings.Join(addresses, " "))
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: client SERVER SERVICE IP PORT")
	}
	port, err := strconv.ParseUint(os.Args[4], 10, 16)
	if err != nil {
		log.Fatal(err)
	}
	connection, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	registry := naming.NewNamingServiceClient(connection)
	service := &naming.Service{Name: os.Args[2]}
	instance := &naming.Instance{Ip: os.Args[3], Port: uint32(port)}
	go hold(registry, &naming.HoldInstanceRequest{Service: service, Instance: instance})
	follow(registry, service)
}
