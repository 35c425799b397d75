// Package gomodule lets Dependabot update the Go project of "dapr new", whose go.mod it cannot find under the name
// go.mod.txt. It has copies of that project's go.mod and go.sum, and its imports, so that "go mod tidy" keeps them.
package gomodule

import (
	_ "github.com/dapr/durabletask-go/api"
	_ "github.com/dapr/durabletask-go/task"
	_ "github.com/dapr/durabletask-go/workflow"
	_ "github.com/dapr/go-sdk/client"
	_ "github.com/stretchr/testify/require"
	_ "google.golang.org/grpc/metadata"
)
