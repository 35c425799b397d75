package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/dapr/durabletask-go/workflow"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const payloads = "/v1.0-alpha1/binarystore/payloads/"

// load reads from a store in every replay, as SDKs do with large payloads, and calls the activity that the store names.
// Its input is a path of the HTTP API, or the name of a file to read over gRPC. With the variable WRITE, it also changes
// the store. See payloads_test.go.
func load(ctx *workflow.WorkflowContext) (any, error) {
	var source string
	if err := ctx.GetInput(&source); err != nil {
		return nil, err
	}
	read := readFile
	if strings.HasPrefix(source, "/") {
		read = func(path string) (string, error) { return call(http.MethodGet, path, "") }
	}
	name, err := read(source)
	if err != nil {
		return nil, err
	}
	if os.Getenv("WRITE") != "" {
		_, putErr := call(http.MethodPut, payloads+"added", "new")
		_, replaceErr := call(http.MethodPut, payloads+"kept", "new")
		_, _ = call(http.MethodDelete, payloads+"kept", "") // another replay may have been faster
		if err := errors.Join(putErr, replaceErr); err != nil {
			return nil, err
		}
	}
	if err := ctx.CallActivity(strings.Trim(name, "\"\n") + os.Getenv("SUFFIX")).Await(nil); err != nil {
		return nil, err
	}
	return nil, ctx.WaitForExternalEvent("approval", -1).Await(nil)
}

func call(method, path, body string) (string, error) {
	req, err := http.NewRequest(method, "http://127.0.0.1:"+os.Getenv("DAPR_HTTP_PORT")+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	content, err := io.ReadAll(res.Body)
	if res.StatusCode >= http.StatusMultipleChoices || method == http.MethodGet && len(content) == 0 {
		return "", fmt.Errorf("status %d", res.StatusCode)
	}
	return string(content), err
}

// readFile returns the first part of a file. It uses well-known types with the same fields as the method's messages.
func readFile(name string) (string, error) {
	conn, err := flows.Dial("127.0.0.1:" + os.Getenv("DAPR_GRPC_PORT"))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	stream, err := conn.NewStream(context.Background(), &grpc.StreamDesc{ServerStreams: true}, "/dapr.proto.runtime.v1.Dapr/GetBinaryFileAlpha1")
	if err != nil {
		return "", err
	}
	var response, payload wrapperspb.BytesValue
	if err := errors.Join(stream.SendMsg(&anypb.Any{TypeUrl: "payloads", Value: []byte(name)}), stream.RecvMsg(&response)); err != nil {
		return "", err
	}
	err = proto.Unmarshal(response.GetValue(), &payload)
	return string(payload.GetValue()), err
}
