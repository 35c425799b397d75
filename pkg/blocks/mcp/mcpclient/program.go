package mcpclient

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// programGrace is how long a program may take to end after the end of its input, and again after SIGTERM.
	programGrace = time.Second
	// The log takes maxLine bytes of a line of a program, and linesPerSecond lines after the first burstOfLines.
	maxLine, linesPerSecond, burstOfLines = 2000, 10, 200
)

func (s *session) useProgram(ctx context.Context, p *resource.MCPStdio, o Options) error {
	secret := make(map[string]string)
	values, err := resolve(ctx, withStore(o.Env, p.SecretStore), "env", p.Env, secret)
	if err != nil {
		return err
	}
	s.secrets, s.maxMessage = secrettext.NewHider(values, secret), min(s.maxMessage, mcp.DefaultMaxLineLength)
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool { // those that an envRef may not name
		variable = strings.ToUpper(variable)
		return strings.HasPrefix(variable, "DAPR_") || strings.HasPrefix(variable, "APP_API_TOKEN=")
	})
	for name, value := range values {
		env = append(env, name+"="+value)
	}
	cmd := lookpath.Command("", env, p.Command, p.Args...)
	cmd.Stderr = &programLog{log: o.Log, secrets: s.secrets, limit: rate.NewLimiter(linesPerSecond, burstOfLines)}
	cmd.WaitDelay = programGrace // its children may keep the pipe open
	s.transport = &mcp.CommandTransport{Command: cmd, TerminateDuration: programGrace}
	return nil
}

// programLog logs what a program writes to its standard error.
type programLog struct {
	log     *slog.Logger
	secrets *secrettext.Hider
	limit   *rate.Limiter
	line    []byte
}

func (l *programLog) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		l.line = append(l.line, part[:min(len(part), maxLine-len(l.line))]...)
		if part[len(part)-1] != '\n' {
			break
		}
		if text := strings.TrimSpace(string(l.line)); text != "" && l.limit.Allow() {
			l.log.Info("the MCP server writes: " + l.secrets.Text(text))
		}
		l.line = l.line[:0]
	}
	return len(p), nil
}
