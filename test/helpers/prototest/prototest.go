// Package prototest generates the Go code of our .proto files, without protoc.
package prototest

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/stretchr/testify/require"
	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/pluginpb"
)

// Check compares the Go code of the .proto files in the current directory with what protoc-gen-go writes, in the version
// of go.mod. With update, it writes that code first. The files may import the descriptors that are linked.
//
// directory is put before their names, which must be unique in a program, and ends with the name of the Go package.
// parameters go to protoc-gen-go.
func Check(t *testing.T, dir string, update bool, parameters ...string) {
	t.Helper()
	names, err := filepath.Glob("*.proto")
	require.NoError(t, err)
	require.NotEmpty(t, names)
	req := new(pluginpb.CodeGeneratorRequest)
	parameters = append(parameters, "paths=source_relative")
	for _, name := range names {
		req.FileToGenerate = append(req.FileToGenerate, dir+name)
		parameters = append(parameters, "M"+dir+name+"=./"+path.Base(dir))
	}
	req.Parameter = new(strings.Join(parameters, ","))
	compiler := protocompile.Compiler{Resolver: resolver(dir), SourceInfoMode: protocompile.SourceInfoStandard}
	files, err := compiler.Compile(t.Context(), req.GetFileToGenerate()...)
	require.NoError(t, err)
	listed := make(map[string]bool)
	for _, file := range files {
		list(req, file, listed)
	}
	plugin, err := protogen.Options{}.New(req)
	require.NoError(t, err)
	for _, file := range plugin.Files {
		if file.Generate {
			gengo.GenerateFile(plugin, file)
		}
	}
	res := plugin.Response()
	require.Empty(t, res.GetError())
	require.Len(t, res.GetFile(), len(names))
	for _, file := range res.GetFile() {
		name := strings.TrimPrefix(file.GetName(), dir)
		if update {
			require.NoError(t, os.WriteFile(name, []byte(file.GetContent()), 0o644))
		}
		have, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, file.GetContent(), string(have), "run this test with -update")
	}
}

func resolver(dir string) protocompile.ResolverFunc {
	return func(file string) (protocompile.SearchResult, error) {
		if name, ours := strings.CutPrefix(file, dir); ours {
			source, err := os.Open(name) // the compiler closes it
			return protocompile.SearchResult{Source: source}, err
		}
		linked, err := protoregistry.GlobalFiles.FindFileByPath(file)
		return protocompile.SearchResult{Desc: linked}, err
	}
}

// list adds a file to the request, after the files that it imports.
func list(req *pluginpb.CodeGeneratorRequest, file protoreflect.FileDescriptor, listed map[string]bool) {
	if listed[file.Path()] {
		return
	}
	listed[file.Path()] = true
	for i := range file.Imports().Len() {
		list(req, file.Imports().Get(i).FileDescriptor, listed)
	}
	req.ProtoFile = append(req.ProtoFile, protodesc.ToFileDescriptorProto(file))
}
