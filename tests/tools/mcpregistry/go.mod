module nacre/tools/mcpregistry

go 1.26.3

require (
	github.com/danielgtaylor/huma/v2 v2.38.0
	github.com/modelcontextprotocol/registry v1.8.0
)
