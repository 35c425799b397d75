package logsearch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestShorten(t *testing.T) {
	const logged = `time="2026-01-31T12:00:01.5Z" level=warning msg="no \"hat\"" app_id=shop instance=vm key=7 scope=dapr.runtime type=log ver=1` + "\n"
	at := time.Date(2026, 1, 31, 12, 0, 1, 0, time.UTC).Local().Format(time.DateTime)
	assert.Equal(t, "== DAPR - shop == "+at+`.500 WARNING no "hat" key=7`+"\n", Shorten("== DAPR - shop == "+logged))
	for _, line := range []string{"== APP == " + logged, logged, "== DAPR == panic: no\n", `== DAPR == {"level":"info","app_id":"shop"}`} {
		assert.Equal(t, line, Shorten(line))
	}
}
