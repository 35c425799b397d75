package runner

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/system/environ"
)

func TestASPNETCoreGetsOnlyAPortThatWeChoose(t *testing.T) {
	own := []string{"DOTNET_URLS=http://+:80", "ASPNETCORE_URLS=http://+:80"}
	for name, c := range map[string]struct {
		o    RunOptions
		want string
	}{
		"a free port":     {RunOptions{FreeAppPort: true, Env: own}, "http://127.0.0.1:7"},
		"a test's port":   {RunOptions{Isolation: Isolation{AssignedPort: true}, AppProtocol: "grpc"}, "http://127.0.0.1:7"},
		"TLS and IPv6":    {RunOptions{FreeAppPort: true, AppProtocol: "grpcs", AppChannelAddress: "::1"}, "https://[::1]:7"},
		"the user's port": {RunOptions{}, ""},
		"the user's URLs": {RunOptions{Env: own}, "http://+:80"},
		"a nested run":    {RunOptions{Env: (&RunOptions{AppPort: 8}).PortEnv()}, ""},
	} {
		c.o.AppPort = 7
		env := c.o.appEnv(ports{})
		assert.Equal(t, "7", environ.Get(env, "APP_PORT"), name)
		assert.Equal(t, c.want, environ.Get(env, "DOTNET_URLS"), name)
		assert.Equal(t, c.want, environ.Get(env, "ASPNETCORE_URLS"), name)
	}
}

func TestSpringBootGetsOnlyAPortThatWeChoose(t *testing.T) {
	inTest := Isolation{AssignedPort: true, FormerPort: 8080}
	outer := (&RunOptions{AppPort: 8}).PortEnv()
	for name, c := range map[string]struct {
		o    RunOptions
		want string
	}{
		"a free port":               {RunOptions{FreeAppPort: true}, "7"},
		"a test's port":             {RunOptions{Isolation: inTest}, "7"},
		"the replaced port":         {RunOptions{Isolation: inTest, Env: []string{"SERVER_PORT=8080"}}, "7"},
		"another server's port":     {RunOptions{Isolation: inTest, Env: []string{"SERVER_PORT=5432"}}, "5432"},
		"gRPC":                      {RunOptions{Isolation: inTest, AppProtocol: "grpc"}, ""},
		"the user's port":           {RunOptions{}, ""},
		"a nested run":              {RunOptions{Env: outer}, ""},
		"a nested run, a free port": {RunOptions{FreeAppPort: true, Env: outer}, "7"},
	} {
		c.o.AppPort = 7
		assert.Equal(t, c.want, environ.Get(c.o.appEnv(ports{}), "SERVER_PORT"), name)
	}
}
