module nacre/tools/mcpregistry

go 1.26.3
