package quantity

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	for in, want := range map[string]int64{"4Mi": 4 << 20, "4Ki": 4096, "1000": 1000, "1k": 1000, "1.5Mi": 3 << 19, "1G": 1e9, "-1": -1, "0": 0} {
		got, err := Parse(in)
		require.NoError(t, err, in)
		require.Equal(t, want, got, in)
	}
	for _, in := range []string{"", "4MB", "Mi", "x", "NaN", "1e300"} {
		_, err := Parse(in)
		require.Error(t, err, in)
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"4Mi", "1.5k", "-1", "0x10", "1e18", "Inf", " 7 "} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if size, err := Parse(s); err == nil && size < -1 {
			t.Errorf("Parse(%q) = %d", s, size)
		}
	})
}

func TestFormat(t *testing.T) {
	for in, want := range map[int64]string{0: "0 B", 1023: "1023 B", 4096: "4 KiB", 3 << 19: "1.5 MiB", 5 << 30: "5.0 GiB"} {
		require.Equal(t, want, Format(in))
	}
}

func TestCount(t *testing.T) {
	for want, got := range map[string]string{
		"1 file": Count(1, "file"), "0 files": Count(0, "file"), "2 days": Count(2, "day"), "3 registries": Count(3, "registry"),
	} {
		require.Equal(t, want, got)
	}
}
