// Validates a list of servers against the schema from which the official MCP registry generates
// its OpenAPI document, and prints the number of servers.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	v0 "github.com/modelcontextprotocol/registry/pkg/api/v0"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	response, err := http.Get(os.Args[1])
	check(err)
	body, err := io.ReadAll(response.Body)
	check(err)
	var tree any
	var list v0.ServerListResponse
	check(json.Unmarshal(body, &tree))
	check(json.Unmarshal(body, &list))
	problems := huma.NewModelValidator().Validate(reflect.TypeOf(list), tree)
	// Only the official registry has this member. The specification for others does not require
	// it, and its version 2025-12-01 forbids it.
	problems = slices.DeleteFunc(problems, func(problem error) bool {
		return strings.HasPrefix(problem.Error(), "expected required property statusChangedAt ")
	})
	check(errors.Join(problems...))
	fmt.Println(len(list.Servers))
}
