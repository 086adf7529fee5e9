// Runs Dapr's own components, as daprd does.
//
//	dapr resolver METADATA      the Consul name resolver; METADATA is its metadata as JSON
//	dapr configuration ADDRESS  the Redis configuration store
//
// It prints one line of JSON after initialization, and one for each command on standard input:
// {"value": ...} or {"error": "..."}. At the end of the input it closes the component.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"strings"
	"sync"

	"github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/configuration/redis"
	"github.com/dapr/components-contrib/nameresolution"
	"github.com/dapr/components-contrib/nameresolution/hashicorp/consul"
	"github.com/dapr/kit/logger"
)

type handler func(command string, arguments []string) (any, error)

// The only command is "resolve APP_ID".
func startResolver(ctx context.Context, text string, logs logger.Logger) (handler, io.Closer, error) {
	var metadata nameresolution.Metadata
	if err := json.Unmarshal([]byte(text), &metadata); err != nil {
		return nil, nil, err
	}
	resolver := consul.NewResolver(logs)
	handle := func(command string, arguments []string) (any, error) {
		if command != "resolve" || len(arguments) != 1 {
			return nil, fmt.Errorf("unknown command %q", command)
		}
		return resolver.ResolveID(ctx, nameresolution.ResolveRequest{ID: arguments[0]})
	}
	return handle, resolver, resolver.Init(ctx, metadata)
}

// The commands are "get KEY...", "subscribe KEY...", and "updates", which returns the last value
// that a subscription has delivered for each key.
func startStore(ctx context.Context, address string, logs logger.Logger) (handler, io.Closer, error) {
	var lock sync.Mutex
	updates := map[string]string{}
	record := func(_ context.Context, event *configuration.UpdateEvent) error {
		lock.Lock()
		defer lock.Unlock()
		maps.Copy(updates, values(event.Items))
		return nil
	}
	store := redis.NewRedisConfigurationStore(logs)
	handle := func(command string, keys []string) (any, error) {
		switch command {
		case "get":
			response, err := store.Get(ctx, &configuration.GetRequest{Keys: keys})
			if err != nil {
				return nil, err
			}
			return values(response.Items), nil
		case "subscribe":
			return store.Subscribe(ctx, &configuration.SubscribeRequest{Keys: keys}, record)
		case "updates":
			lock.Lock()
			defer lock.Unlock()
			return maps.Clone(updates), nil
		}
		return nil, fmt.Errorf("unknown command %q", command)
	}
	var metadata configuration.Metadata
	metadata.Properties = map[string]string{"redisHost": address}
	return handle, store, store.Init(ctx, metadata)
}

func values(items map[string]*configuration.Item) map[string]string {
	result := map[string]string{}
	for key, item := range items {
		result[key] = item.Value
	}
	return result
}

func respond(value any, err error) {
	response := map[string]any{"value": value}
	if err != nil {
		response = map[string]any{"error": err.Error()}
	}
	if err := json.NewEncoder(os.Stdout).Encode(response); err != nil {
		log.Fatal(err)
	}
}

func main() {
	start := startResolver
	if os.Args[1] == "configuration" {
		start = startStore
	}
	logs := logger.NewLogger("dapr")
	logs.SetOutput(os.Stderr)
	handle, component, err := start(context.Background(), os.Args[2], logs)
	respond("ready", err)
	if err != nil {
		os.Exit(1)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		respond(handle(words[0], words[1:]))
	}
	respond("closed", component.Close())
}
