package digest

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// terminal shows the digest of the apps shop and cart. log writes as the sidecar of app.
type terminal struct {
	runner.Reporter
	digest Digest
	app    string
	log    *slog.Logger
	lines  chan string
	use    runner.LineUse
}

func (s *terminal) Warning(format string, args ...any) { s.lines <- fmt.Sprintf(format, args...) }
func (s *terminal) Info(format string, args ...any)    { s.Warning("hint: "+format, args...) }

func (s *terminal) Write(line []byte) (int, error) {
	s.use = s.digest.Read(s.app, strings.TrimSpace(string(line)), false)
	return len(line), nil
}

func (s *terminal) notify(n symptom.Notice) {
	message, _ := json.Marshal(n)
	s.log.Warn(string(message), "scope", symptom.NoticeScope)
}

// after lets virtual time pass, and returns the new lines.
func (s *terminal) after(d time.Duration) (lines []string) {
	time.Sleep(d)
	synctest.Wait()
	for len(s.lines) > 0 {
		lines = append(lines, <-s.lines)
	}
	return lines
}

// inBothFormats runs a test with a log in text, and with one in JSON.
func inBothFormats(t *testing.T, test func(*require.Assertions, *terminal)) {
	t.Helper()
	home := layout.Layout{Root: t.TempDir()}
	for _, asJSON := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := &terminal{app: "shop", lines: make(chan string, 100)}
			s.log = telemetry.NewLogger(s, telemetry.LogOptions{JSON: asJSON, AppID: "shop"})
			stop := s.digest.Open(t.Context(), []runner.RunOptions{{AppID: "shop", Layout: home}, {AppID: "cart", AppPort: 3000, Command: []string{"cart"}}}, s)
			defer stop()
			test(require.New(t), s)
		})
	}
}

func TestAWarningIsShownOnceAndSummedUp(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		drop := func(id, status int) {
			s.log.Warn("event dropped", "topic", "orders", "error", fmt.Errorf("e-%d got %d", id, status))
		}
		for id := range 4 {
			drop(id, 404)
		}
		r.Equal(runner.HideLine, s.use)
		r.Equal([]string{"shop: event dropped (topic orders): e-0 got 404"}, s.after(0))
		r.Equal([]string{"shop: at least 3 more times: event dropped (topic orders): e-3 got 404"}, s.after(firstPause))
		drop(4, 404)
		r.Empty(s.after(firstPause), "the pause has doubled")
		r.Len(s.after(time.Hour), 1)
		drop(5, 500)
		r.Equal([]string{"shop: event dropped (topic orders): e-5 got 500"}, s.after(time.Hour))
	})
}

func TestFailedWorkflows(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		fail := func(id string) {
			s.notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "it has failed", Instance: id, Variant: id, ErrorType: "KeyError", Cause: "'totl'\a", At: "app.py:3"})
		}
		for i := range 50 {
			fail(fmt.Sprint("o", i))
		}
		r.Equal(runner.DropLine, s.use)
		lines := s.after(quietTime)
		r.Len(lines, maxVariants+1)
		r.Equal("shop: it has failed (instance o0): KeyError: 'totl'\\a\n    at app.py:3\n    see: dapr workflow explain o0 --app-id shop", lines[0])
		r.Contains(lines[maxVariants], "45 more times")
		fail("later")
		r.Len(s.after(0), 1)
		s.digest.Changed()
		fail("later")
		r.Len(s.after(0), 1, "the fix has not worked")
	})
}

func TestOneMistakeGetsOneMessage(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		s.notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "no stor", Cause: "did you mean store?", Explains: "stor"})
		s.log.Warn("API call failed", "error", "stor is not found")
		r.Equal([]string{"shop: no stor: did you mean store?"}, s.after(time.Minute))
		s.notify(symptom.Notice{Kind: symptom.NoticeLasting, Symptom: &symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Component}, Error: "did you mean store?"}})
		for _, s.app = range []string{"shop", "cart"} {
			s.log.Error("a.yaml:4: wrong")
			s.log.Error("a.yaml:9: wrong")
		}
		r.Equal([]string{"shop: a.yaml:4: wrong", "shop: a.yaml:9: wrong"}, s.after(time.Minute))
	})
}

func TestARefusalIsNotRepeatedAfterItsFix(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		s.notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "refused", Cause: "stor is not found"})
		s.digest.Changed()
		r.Len(s.after(time.Minute), 1)
		s.log.Warn("the API keeps refusing requests", "error", "stor is not found")
		r.Equal(runner.HideLine, s.use)
		r.Empty(s.after(time.Minute))
	})
}

func TestAWarningHidesKeys(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		s.log.Warn("event dropped", "error", "rejected sk_live_"+strings.Repeat("fake", 5))
		r.Equal([]string{"shop: event dropped: rejected ***"}, s.after(0))
	})
}

func TestAnUnreadTopicSaysWhenToSubscribe(t *testing.T) {
	p := ofUnreadTopic(publication{app: new(runner.RunOptions), topic: "news"}, nil)
	require.Contains(t, p.lines(), "subscribe before its server starts to listen")
}

func TestOnlyAScopeOfNoAppIsAMistake(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		for _, name := range []string{"cart", "shpo"} {
			s.notify(symptom.Notice{Kind: symptom.NoticeLasting, Symptom: &symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Scope, Name: name}, Error: "why"}})
		}
		r.Equal([]string{"shop: A resource is scoped to shpo, which does not run: why"}, s.after(0))
	})
}

func TestAWorkerWhoseAppDoesNotListenIsShown(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		s.notify(symptom.Notice{Kind: symptom.NoticeLasting, Symptom: &symptom.Symptom{Subject: symptom.Subject{Kind: symptom.UnreadyWorker}, Error: "why"}})
		r.Equal([]string{"shop: A replica of shop has a workflow worker, but is not ready: why"}, s.after(time.Minute))
	})
}

func TestTheSecretsOfTheProjectAreHidden(t *testing.T) {
	const store = `{"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "secrets"},
		"spec": {"type": "secretstores.local.file", "metadata": [{"name": "secretsFile", "value": "secrets.json"}]}}`
	dir, resources := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(resources, "store.yaml"), []byte(store), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "secrets.json"), []byte(`{"db": "from-a-store"}`), 0o600))
	shop := runner.RunOptions{AppID: "shop", Dir: dir, ResourcesPaths: []string{resources}, Env: []string{"BOT_TOKEN=from-a-variable"}}

	synctest.Test(t, func(t *testing.T) {
		s := &terminal{app: "shop", lines: make(chan string, 100)}
		s.log = telemetry.NewLogger(s, telemetry.LogOptions{})
		stop := s.digest.Open(t.Context(), []runner.RunOptions{shop}, s)
		defer stop()
		for range 2 {
			s.notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "a call has failed", Cause: "cannot log in with from-a-store"})
		}
		s.log.Warn("event dropped", "error", "cannot reach /botfrom-a-variable/send")
		require.Equal(t, []string{
			"shop: a call has failed: cannot log in with ***",
			"shop: event dropped: cannot reach /bot***/send",
			"shop: at least 1 more time: a call has failed: cannot log in with ***",
		}, s.after(time.Minute))
	})
}

func TestASecretThatIsAPublicNameStaysReadable(t *testing.T) {
	const db = `{"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "db"},
		"spec": {"type": "state.postgresql", "metadata": [{"name": "connectionString", "value": "user=dapr password=dapr"}]}}`
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "db.yaml"), []byte(db), 0o600))
	apps := []runner.RunOptions{
		{AppID: "shop", Dir: dir, ResourcesPaths: []string{dir}, Env: []string{"JWT_AUDIENCE=payments", "TOKEN_HOST=localhost", "TOKEN=payments-key"}},
		{AppID: "payments", Dir: dir},
	}
	const text = "payments on localhost: write dapr.io/v1alpha1, not "
	require.Equal(t, text+"***", new(secrets).hide(apps, text+"payments-key"))
}

func TestTheTokensOfAURLAreHidden(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		const token = "x7Kq9ZtLmN2vB4cD8fGh1JkP"
		s.log.Warn("API call failed", "path", "/v1.0/invoke/hooks/method/"+token, "error", `Post "https://hooks-of-the-shop-in-eu-1.test/T01/`+token+`?code=`+token+`": EOF`)
		r.Equal([]string{
			`shop: API call failed (path /v1.0/invoke/hooks/method/***): Post "https://hooks-of-the-shop-in-eu-1.test/T01/***?code=***": EOF`,
		}, s.after(0))
	})
}

func TestOtherLinesAreLeftAlone(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		s.log.Info("level=warning scope=" + symptom.NoticeScope)
		r.Equal(runner.ShowLine, s.use)
		telemetry.Fatal(s.log, "an error")
		r.Equal(runner.ShowLine, s.use)
		r.Equal(runner.ShowLine, s.digest.Read("shop", "panic: runtime error", false))
		r.Equal(runner.ShowLine, s.digest.Read("shop", "level=warning msg=shown", true))
		r.Empty(s.after(time.Minute))
	})
}

func FuzzParseWarning(f *testing.F) {
	f.Add("a \"b\"\n", "'c' level=info")
	f.Fuzz(func(t *testing.T, message, value string) {
		parseWarning(message)
		var line strings.Builder
		telemetry.NewLogger(&line, telemetry.LogOptions{}).Warn(message, "error", value)
		fields := parseWarning(strings.TrimSuffix(line.String(), "\n"))
		require.Equal(t, []string{message, value}, []string{fields["msg"], fields["error"]})
	})
}

func TestASubscribersReasonIsShownOnceAsText(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		s.log.Warn("event is sent again", "error", "POST /e responded with 422", "attempt", 1, "response", "no\ntotal\x1b[2J")
		failing := symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Events}, Error: "POST /e responded with 422: no total\x1b[2J"}
		s.notify(symptom.Notice{Kind: symptom.NoticeLasting, Symptom: &failing})
		r.Equal([]string{`shop: event is sent again (attempt 1): POST /e responded with 422: no total\x1b[2J`}, s.after(time.Minute))
	})
}

func TestAnUnreachedAppIsAHintUnlessTheRunHasStartedIt(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		for _, name := range []string{"cart", "shop", "mail"} {
			s.notify(symptom.Notice{Kind: symptom.NoticeUnreached, Name: name, Title: name + " is away"})
		}
		r.Equal([]string{"hint: shop: shop is away", "hint: shop: mail is away"}, s.after(time.Minute))
	})
}

func TestAnAttemptMayFailWhileAnAppOfTheRunIsAway(t *testing.T) {
	inBothFormats(t, func(r *require.Assertions, s *terminal) {
		attempt := symptom.Notice{Kind: symptom.NoticeFailure, Title: "an attempt has failed", Cause: "status 500", IsAttempt: true}
		s.notify(symptom.Notice{Kind: symptom.NoticeUnreached, Name: "cart", Title: "cart is away"})
		s.notify(attempt)
		s.notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "the workflow has failed"})
		r.Equal([]string{"shop: the workflow has failed"}, s.after(time.Minute))
		s.notify(attempt)
		r.Equal([]string{"shop: an attempt has failed: status 500"}, s.after(0))
	})
}
