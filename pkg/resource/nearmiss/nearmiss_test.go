package nearmiss

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var publishing = Names{Of: "a publish", Exact: []string{"rawPayload", "cloudevent.id"}, AnyCase: []string{"deliverAfter", "deliverAt", "ttlInSeconds"}}

func TestSpellings(t *testing.T) {
	for name, meant := range map[string]string{
		"deliver_after": "deliverAfter", "DELIVER-AT": "deliverAt", "delivrAfter": "deliverAfter", "ttl_seconds": "ttlInSeconds",
		"rawpayload": "rawPayload", "cloudevents.id": "cloudevent.id", "metadata.rawPayload": "rawPayload",
		"rawPayload": "", "DeliverAfter": "", "tenant": "", "id": "", "": "", "deliveryAddress": "", "rawPayload" + strings.Repeat("_", maxName): "",
	} {
		var log strings.Builder
		New(slog.New(slog.NewTextHandler(&log, nil)), publishing).Check(map[string]string{name: "secret"})
		if meant == "" {
			require.Empty(t, log.String(), name)
			continue
		}
		require.Contains(t, log.String(), "did you mean "+meant+"?", name)
		require.NotContains(t, log.String(), "secret")
	}
}

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := New(slog.New(slog.NewTextHandler(&log, nil)), publishing)
		lines := func() int { return strings.Count(log.String(), "\n") }
		c.CheckName("deliver_after")
		c.CheckName("deliver_after")
		require.Equal(t, 1, lines())
		for i := range 100 {
			c.CheckName("deliverAfter" + strconv.Itoa(i))
		}
		require.Equal(t, maxWarnings, lines())
		time.Sleep(time.Minute)
		c.CheckName("deliverAfter99")
		require.Equal(t, maxWarnings+1, lines(), "a warning that was left out comes later")
		for i := range 3 * maxSeen {
			time.Sleep(time.Second)
			c.CheckName(strconv.Itoa(i))
		}
		require.LessOrEqual(t, len(c.seen), maxSeen)
	})
}
