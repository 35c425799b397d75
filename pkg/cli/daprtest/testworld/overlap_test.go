package testworld

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyInterleavedTestsAreRefused(t *testing.T) {
	// A letter is a call of a process, and a capital is its reset. c is a child of a, x has ended, and ? is not known.
	for calls, refused := range map[string]string{
		"AaAaa":    "",         // one process
		"AaBbAaBb": "",         // two take turns, and reset before each test
		"?A?BaAbB": "",         // or after each test
		"ACca":     "",         // a test starts a helper
		"AXa":      "",         // a script resets
		"AaBb?b":   "",         // an app calls too
		"ABab":     "ABa",      // two files start at once
		"AaBbAaBa": "AaBbAaBa", // or meet later
	} {
		d := newOverlapDetector()
		d.alive = func(pid int) bool { return pid != 'x' }
		d.descends = func(pid, ancestor int) bool { return pid == 'c' && ancestor == 'a' }
		got := ""
		for i, call := range strings.ToLower(calls) {
			pid := int(call)
			if call == '?' {
				pid = 0
			}
			if err := d.admit(pid, calls[i] != byte(call)); err != nil && got == "" {
				got = calls[:i+1]
				assert.ErrorContains(t, err, "POST $DAPR_TEST_URL/environments")
			}
		}
		assert.Equal(t, refused, got, calls)
	}
}
