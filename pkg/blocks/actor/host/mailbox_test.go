package host_test

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

func TestTurnsRunInOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{MaxWaiting: 3})
		release := s.holding()
		leaving, leave := context.WithCancel(t.Context())
		first, second, left := s.start(t.Context(), s, "1", "hold"), s.start(t.Context(), s, "1", "second"), s.start(leaving, s, "1", "left")
		reminded := make(chan error)
		go func() {
			_, err := s.Call(t.Context(), host.Call{Actor: cart("1"), Reminder: &internalsv1.Reminder{Name: "reminder"}})
			reminded <- err
		}()
		synctest.Wait()
		require.ErrorIs(t, s.call(t.Context(), "1", "too many"), host.ErrFull)
		require.NoError(t, s.call(t.Context(), "2", "beside"))
		require.Equal(t, []host.Count{{Type: "cart", Active: 2, Pending: 4}}, s.Counts())
		require.Equal(t, []host.Info{{Actor: cart("1"), Pending: 4}, {Actor: cart("2"), IdleSince: time.Now()}}, s.List(""))

		leave()
		require.ErrorIs(t, <-left, context.Canceled)
		close(release)
		require.NoError(t, <-first)
		require.NoError(t, <-second)
		require.NoError(t, <-reminded)
		require.Equal(t, []string{"1 hold", "2 beside", "1 second", "1 reminder"}, s.seen())
		require.Zero(t, s.Counts()[0].Pending)
	})
}

func TestATurnLastsUntilItsAnswerIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		body, rest := io.Pipe()
		s.turn = func(context.Context, *host.Call) (*app.Response, error) {
			return &app.Response{Data: []byte("begun "), Body: body}, nil
		}
		go func() {
			synctest.Wait()
			_, _ = io.WriteString(rest, strconv.Itoa(s.Counts()[0].Pending))
			rest.Close()
		}()
		resp, err := s.Call(t.Context(), host.Call{Actor: cart("1")})
		require.NoError(t, err)
		require.Equal(t, "begun 1", string(resp.Data))
	})
}

func TestATurnOutlastsItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		s.holding()
		ctx, leave := context.WithCancel(t.Context())
		first, second := s.start(ctx, s, "1", "hold"), s.start(t.Context(), s, "1", "second")
		leave()
		left := time.Now()
		require.NoError(t, <-second)
		require.Equal(t, 10*time.Second, time.Since(left))
		require.Error(t, <-first)
	})
}

func TestTheTimeOutBeginsWithTheTurn(t *testing.T) {
	o := host.Options{Rules: rules(t, `{policies: {timeouts: {short: 3s}}, targets: {actors: {cart: {timeout: short}}}}`)}
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, o)
		s.holding()
		began := time.Now()
		first, second := s.start(t.Context(), s, "1", "hold"), s.start(t.Context(), s, "1", "hold")
		require.ErrorIs(t, <-first, outbound.ErrTimeout)
		require.ErrorIs(t, <-second, outbound.ErrTimeout)
		require.Equal(t, 6*time.Second, time.Since(began))
	})
}

func TestATurnWhoseConnectionBrokeCanWriteUntilTheNext(t *testing.T) {
	for name, c := range map[string]struct{ end, want error }{
		"a broken connection": {io.ErrUnexpectedEOF, fenced.ErrLost},
		"a response":          {resiliency.StatusError(http.StatusInternalServerError), nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCluster(t).add(host.Settings{}, host.Options{})
			var turn []string
			s.turn = func(_ context.Context, call *host.Call) (*app.Response, error) {
				turn = call.Request.Header[host.TurnHeader]
				return nil, c.end
			}
			require.ErrorIs(t, s.call(t.Context(), "1", "m"), c.end)
			first := host.InTurn(t.Context(), turn, nil)
			require.NoError(t, s.TransactState(first, cart("1"), save("1")))
			require.ErrorIs(t, s.call(t.Context(), "1", "next"), c.end)
			require.ErrorIs(t, s.TransactState(first, cart("1"), save("1")), c.want)
		})
	}
}

func TestACancelledTurnCannotWrite(t *testing.T) {
	o := host.Options{Rules: rules(t, `{policies: {timeouts: {short: 3s}}, targets: {actors: {cart: {timeout: short}}}}`)}
	for name, inTurn := range map[string]func(context.Context, http.Header) context.Context{
		"header": func(ctx context.Context, h http.Header) context.Context {
			return host.InTurn(ctx, h[host.TurnHeader], nil)
		},
		"trace": func(ctx context.Context, h http.Header) context.Context {
			return host.InTurn(ctx, nil, h["Tracestate"])
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster(t).add(host.Settings{}, o)
				headers := map[string]http.Header{}
				s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
					headers[c.Request.Path] = c.Request.Header
					if c.Request.Path == "slow" {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return response(""), nil
				}
				write := func(turn, value string) error {
					return s.TransactState(inTurn(t.Context(), headers[turn]), cart("1"), save(value))
				}
				const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
				require.ErrorIs(t, s.call(t.Context(), "1", "slow", "Traceparent", parent), outbound.ErrTimeout)
				require.NoError(t, s.call(t.Context(), "1", "next", "Traceparent", parent))
				require.NoError(t, write("next", "2"), "a turn that has responded may leave work behind")
				require.ErrorIs(t, write("slow", "1"), fenced.ErrLost)
				synctest.Wait()
				require.Equal(t, []string{"1 slow", "1 next", "1 is lost"}, s.seen())
				item, err := s.GetState(t.Context(), cart("1"), "n")
				require.NoError(t, err)
				require.Equal(t, "2", string(item.Data))
			})
		})
	}
}

func TestLimitOfActiveActors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{MaxActive: 1})
		require.NoError(t, s.call(t.Context(), "1", "m"))
		err := s.call(t.Context(), "2", "m")
		require.ErrorIs(t, err, host.ErrFull)
		require.ErrorContains(t, err, "shorten actorIdleTimeout")
		wasActive, err := s.Deactivate(t.Context(), cart("1"))
		require.NoError(t, err)
		require.True(t, wasActive)
		require.NoError(t, s.call(t.Context(), "2", "m"))
	})
}

func TestNoTurnWithoutTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		release := s.holding()
		first, waiting := s.start(t.Context(), s, "1", "hold"), s.start(t.Context(), s, "1", "waiting")
		s.expired.Store(true)
		require.ErrorIs(t, s.TransactState(t.Context(), cart("1"), save("1")), placementclient.ErrNoPlacement, "it may not claim")
		close(release)
		require.NoError(t, <-first)
		require.ErrorIs(t, <-waiting, placementclient.ErrNoPlacement)
		require.Equal(t, []string{"1 hold"}, s.seen())
	})
}

func TestATypeWithoutHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		began := time.Now()
		_, err := s.Call(t.Context(), host.Call{Actor: host.Actor{Type: "unknown", ID: "1"}})
		require.ErrorIs(t, err, placementclient.ErrNoHost)
		require.InDelta(t, 5.3, time.Since(began).Seconds(), 2.7, "its app may be starting")
	})
}

func TestInvalidNames(t *testing.T) {
	for id, want := range map[string]string{
		"": "is empty", "a/b": "contains '/'", "..": "part of a path", "a\n": `contains '\n'`, "\xff": "not UTF-8",
		strings.Repeat("a", 1025): "at most 1024",
	} {
		err := host.CheckActor(cart(id))
		require.ErrorIs(t, err, host.ErrInvalid)
		require.ErrorContains(t, err, want)
	}
	require.NoError(t, host.CheckActor(cart("a||b ü%2F:@.")))
	require.ErrorContains(t, host.CheckActor(host.Actor{Type: "a||b", ID: "c"}), `contains "||"`)
	require.ErrorContains(t, host.CheckActor(host.Actor{Type: "dapr.internal.default.shop.workflow", ID: "a||b"}), `contains "||"`)
}

func TestEachActivationHasAnIDOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{Reentrant: true, MaxDepth: 2, IdleTimeout: time.Minute}, host.Options{})
		ids := make(map[string][]string)
		s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
			ids[c.Request.Path+c.Reminder.GetName()] = c.Request.Header[host.ActivationHeader]
			if c.Request.Path == "first" {
				return response(""), s.call(ctx, "1", "nested", host.ReentrancyHeader, c.Request.Header.Get(host.ReentrancyHeader))
			}
			return response(""), nil
		}
		require.NoError(t, s.call(t.Context(), "1", "first"))
		require.NoError(t, s.call(t.Context(), "1", "forged", host.ActivationHeader, "mine"))
		_, err := s.Call(t.Context(), host.Call{Actor: cart("1"), Reminder: &internalsv1.Reminder{Name: "reminder"}})
		require.NoError(t, err)
		time.Sleep(time.Hour)
		require.NoError(t, s.call(t.Context(), "1", "later"))

		require.NotEmpty(t, ids["first"][0])
		for _, turn := range []string{"nested", "forged", "reminder"} {
			require.Equal(t, ids["first"], ids[turn], turn)
		}
		require.NotEqual(t, ids["first"], ids["later"])
	})
}
