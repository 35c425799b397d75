package celexpr

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/stretchr/testify/require"
)

// compile returns the program of an expression over the variable "v", and that without limits. The function
// pause(seconds) sleeps and returns true.
func compile(tb testing.TB, text string) (limited, plain Evaluator) {
	tb.Helper()
	pause := cel.UnaryBinding(func(seconds ref.Val) ref.Val {
		time.Sleep(time.Duration(int64(seconds.(types.Int))) * time.Second)
		return types.True
	})
	env, err := cel.NewEnv(cel.Variable("v", cel.DynType), cel.Function("pause", cel.Overload("pause", []*cel.Type{cel.IntType}, cel.BoolType, pause)))
	require.NoError(tb, err)
	checked, err := Check(env, text)
	require.NoError(tb, err)
	limited, err = Program(env, checked)
	require.NoError(tb, err)
	plain, err = env.Program(checked)
	require.NoError(tb, err)
	return limited, plain
}

func numbers(n int) []any { return slices.Repeat([]any{20.0}, n) }

func TestLimitsChangeNoResult(t *testing.T) {
	variables := map[string]any{"v": map[string]any{
		"s": "hé", "n": 2, "list": []any{1, "a", []any{2}}, "map": map[string]any{"a": []any{1}}, "other": map[string]any{"b": 1}, "at": "2026-01-02T03:04:05Z",
	}}
	for _, text := range []string{
		`v.s + "!" == "hé!" && size(v.s) == 2 && v.s.size() == 2`, `v.s.startsWith("h") ? v.list[v.n][0] : v.map.a[0]`,
		`[2] in v.list`, `"a" in v.map`, `v.map == v.other`, `v.map != {"a": [1]}`, `v.list[v.n - 1] + v.s`, `(v.list + [3])[3]`,
		`v.list.exists(x, x > 0)`, `v.list.all(x, x > 0)`, `v.list.exists_one(x, x == 1)`, `v.list.filter(x, type(x) == string).map(x, {x: x + x})[0].aa`,
		`v.map.all(k, v.map[k].all(n, v.list.exists(x, x == n)))`, `has(v.gone) || v.gone > 1`, `v.gone + v.s == v.s || v.s.matches("^h.$")`,
		`v.s.matches("(")`, `v.n.contains("a")`, `1 / (v.n - 2)`, `timestamp(v.at).getHours("+01:00")`, `string(bytes(v.s))`, `-v.n`,
	} {
		limited, plain := compile(t, text)
		want, _, wantErr := plain.Eval(variables)
		got, _, err := limited.Eval(variables)
		require.Equal(t, fmt.Sprint(want, wantErr), fmt.Sprint(got, err), text)
	}
}

func TestLongListsAreWithinTheLimit(t *testing.T) {
	for _, text := range []string{`!v.exists(r, r > 100)`, `size(v.filter(r, r > 1).map(r, r)) > 0`, `!(21 in v) && v == v`} {
		limited, _ := compile(t, text)
		synctest.Test(t, func(t *testing.T) { // the clock stands still, however busy the machine is
			result, _, err := limited.Eval(map[string]any{"v": numbers(100_000)})
			require.NoError(t, err, text)
			require.Equal(t, types.True, result, text)
		})
	}
}

func TestCostlyEvaluationsEnd(t *testing.T) {
	keys := make(map[string]any)
	for i := range 5000 {
		keys[strconv.Itoa(i)] = i
	}
	variables := map[string]any{"v": map[string]any{"list": numbers(5000), "text": strings.Repeat("a", 1<<20), "map": keys}}
	// padded makes each iteration count as many steps, so that the test reaches the limit quickly.
	padded := "false && [" + strings.Repeat("0,", 100) + "] == []"
	for name, text := range map[string]string{
		"nested loops":                    `v.list.exists(a, v.list.exists(b, ` + padded + `))`,
		"an operator that ignores errors": `v.list.exists(a, v.list.exists(b, ` + padded + `)) || true`,
		"new maps":                        `v.list.map(a, v.list.map(b, {"a": a}))`,
		"new strings":                     `v.list.map(a, v.text + v.text)`,
		"a string that doubles":           `[v.text]` + strings.Repeat(`.map(s, s + s)`, 40),
		"conversions":                     `v.list.map(a, bytes(v.text))`,
		"searches in a text":              `v.list.exists(a, v.text.contains("b"))`,
		"searches in a list":              `v.list.all(a, v.text in [v.text])`,
		"comparisons of nested values":    `v.list.all(a, {"k": [v.text]} == {"k": [v.text]})`,
		"a long pattern":                  `v.text.matches(v.text)`,
		"loops over a map that end early": `v.list.all(a, v.map.exists(k, true))`,
	} {
		limited, _ := compile(t, text)
		synctest.Test(t, func(t *testing.T) {
			_, _, err := limited.Eval(variables)
			require.ErrorIs(t, err, ErrTooCostly, name)
		})
	}
}

func TestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, _ := compile(t, `v.all(r, pause(1)) || true`)
		_, _, err := slow.Eval(map[string]any{"v": numbers(10)})
		require.NoError(t, err, "a short evaluation does not time out")
		_, _, err = slow.Eval(map[string]any{"v": numbers(checkInterval)})
		require.ErrorIs(t, err, ErrInterrupted)
		require.ErrorContains(t, err, "after 5s")

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, _, err = slow.ContextEval(ctx, map[string]any{"v": numbers(checkInterval)})
		require.ErrorIs(t, err, ErrInterrupted)
		require.ErrorIs(t, err, context.Canceled)
	})
}

// BenchmarkLoop shows that the time for each item does not depend on the length of the list, as it does with cel-go's
// own limit.
func BenchmarkLoop(b *testing.B) {
	const text = `v.exists(r, r > 100)`
	limited, plain := compile(b, text)
	env, err := cel.NewEnv(cel.Variable("v", cel.DynType))
	require.NoError(b, err)
	checked, err := Check(env, text)
	require.NoError(b, err)
	library, err := env.Program(checked, cel.CostLimit(maxSteps))
	require.NoError(b, err)
	for _, p := range []struct {
		name string
		Evaluator
	}{{"meter", limited}, {"unlimited", plain}, {"CostLimit", library}} {
		for _, items := range []int{1000, 50_000} {
			b.Run(fmt.Sprintf("%s/%d", p.name, items), func(b *testing.B) {
				variables := map[string]any{"v": numbers(items)}
				for b.Loop() {
					_, _, err := p.Eval(variables)
					require.NoError(b, err)
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*items), "ns/item")
			})
		}
	}
}
