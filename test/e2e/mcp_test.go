//go:build linux

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

type mcpKey struct{}

// mcpClient is the SDK's client of "dapr mcp". It fails if the server prints anything but messages.
type mcpClient struct{ *mcp.ClientSession }

// startMCP starts the server, and prints its tools with their hints: mcpstart [FLAG]...
func startMCP(ts *testscript.TestScript, _ bool, args []string) {
	cmd := exec.Command(bin+"/dapr", append([]string{"mcp"}, args...)...)
	cmd.Dir, cmd.Stderr = ts.MkAbs("."), os.Stderr
	for _, name := range []string{"HOME", "PATH", "GORACE"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	ctx := context.Background()
	// After this time, Close would end the server with a signal.
	session, err := mcp.NewClient(&mcp.Implementation{Name: "story"}, nil).Connect(ctx, &mcp.CommandTransport{Command: cmd, TerminateDuration: 10 * patience}, nil)
	ts.Check(err)
	ts.Value(mcpKey{}).(*mcpClient).ClientSession = session
	for tool, err := range session.Tools(ctx, nil) {
		ts.Check(err)
		fmt.Fprintf(ts.Stdout(), "%s readOnly=%t\n", tool.Name, tool.Annotations.ReadOnlyHint)
	}
}

// stopMCP closes the server's input, and fails unless it then exits with 0.
func stopMCP(ts *testscript.TestScript, _ bool, _ []string) {
	ts.Check(ts.Value(mcpKey{}).(*mcpClient).Close())
}

// callMCP calls a tool until its response matches, and prints it: mcp TOOL JSON REGEXP. The expression's named groups
// become variables. With !, the response must be an error. Every response must be short and name a next step, and is added
// to the file answers.txt.
func callMCP(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 3 {
		ts.Fatalf("usage: mcp TOOL JSON REGEXP")
	}
	want := regexp.MustCompile("(?m)" + args[2])
	responses, err := os.OpenFile(ts.MkAbs("answers.txt"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	ts.Check(err)
	defer responses.Close()
	var text string
	if !eventually.Holds(patience, func() bool {
		result, err := ts.Value(mcpKey{}).(*mcpClient).CallTool(context.Background(), &mcp.CallToolParams{Name: args[0], Arguments: json.RawMessage(args[1])})
		ts.Check(err)
		text = result.Content[0].(*mcp.TextContent).Text
		fmt.Fprintln(responses, text)
		if len(text) > 18<<10 || !strings.Contains(text, "\nNext: ") {
			ts.Fatalf("the response has %d bytes, or no next step:\n%s", len(text), text)
		}
		return result.IsError == neg && want.MatchString(text)
	}) {
		ts.Fatalf("the last response was:\n%s", text)
	}
	fmt.Fprintln(ts.Stdout(), text)
	for i, value := range want.FindStringSubmatch(text) {
		if name := want.SubexpNames()[i]; name != "" {
			ts.Setenv(name, value)
		}
	}
}
