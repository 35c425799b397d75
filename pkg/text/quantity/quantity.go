// Package quantity reads and writes sizes in bytes.
package quantity

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

var suffixes = []struct {
	name  string
	bytes float64
}{
	{"Ki", 1 << 10}, {"Mi", 1 << 20}, {"Gi", 1 << 30}, {"Ti", 1 << 40},
	{"k", 1e3}, {"K", 1e3}, {"M", 1e6}, {"G", 1e9}, {"T", 1e12},
}

// Parse returns a number of bytes. The optional suffixes are Ki, Mi, Gi and Ti
// (powers of 1024), and k, M, G and T (powers of 1000). Any negative number, which
// means "no limit", is returned as -1.
func Parse(s string) (int64, error) {
	number, unit := strings.TrimSpace(s), 1.0
	for _, suffix := range suffixes {
		if n, ok := strings.CutSuffix(number, suffix.name); ok {
			number, unit = n, suffix.bytes
			break
		}
	}
	v, err := strconv.ParseFloat(number, 64)
	if err != nil || math.IsNaN(v) || v*unit > math.MaxInt64/2 {
		return 0, fmt.Errorf("%q is not a size: write a number of bytes, or one with a suffix such as 4Ki, 16Mi or 1Gi", s)
	}
	if v < 0 {
		return -1, nil
	}
	return int64(v * unit), nil
}

// Format returns a number of bytes in the largest unit that fits, such as "1.5 MiB".
func Format(bytes int64) string {
	switch {
	case bytes < 1<<10:
		return fmt.Sprintf("%d B", bytes)
	case bytes < 1<<20:
		return fmt.Sprintf("%d KiB", bytes>>10)
	case bytes < 1<<30:
		return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
	default:
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	}
}

// Exact returns a number of bytes without rounding, as a limit is given: "4 MiB", "64 KiB" or "1500 bytes".
func Exact(bytes int64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := int64(1) << (30 - 10*i); bytes >= size && bytes%size == 0 {
			return fmt.Sprintf("%d %s", bytes/size, unit)
		}
	}
	return fmt.Sprintf("%d bytes", bytes)
}
