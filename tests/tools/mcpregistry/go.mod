module nacre/tools/mcpregistry

go 1.27

require (
	github.com/danielgtaylor/huma/v2 v2.42.0
	github.com/modelcontextprotocol/registry v1.8.59
)
