package envfile_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/envfile"
)

func parse(text string) (map[string]string, []envfile.Problem, error) {
	variables := make(map[string]string)
	warnings, err := envfile.Parse(text, func(name string) (string, bool) {
		value, set := map[string]string{"USER": "ann", "EMPTY": ""}[name]
		return value, set
	}, variables)
	return variables, warnings, err
}

func TestValues(t *testing.T) {
	for text, want := range map[string]string{
		"A=":                                "",
		"A= # none":                         "",
		"A=#fff":                            "#fff",
		"A=red#blue":                        "red#blue",
		"  export A = b c  # why":           "b c",
		"A: b=c":                            "b=c",
		`A=C:\new\table`:                    `C:\new\table`,
		`A=it's {"a":1}`:                    `it's {"a":1}`,
		`A="a # b" # why`:                   "a # b",
		`A="1\n2\t\"\\n\d\$USER"`:           "1\n2\t\"\\n\\d$USER",
		`A='$USER\n\'s'`:                    `$USER\n's`,
		"A='1\n\n# 2'\nB=3":                 "1\n\n# 2",
		"A=$USER.${USER}x":                  "ann.annx",
		`A=$$USER \$USER $1 $`:              "$USER $USER $1 $",
		"b='$USER'\nA=$b":                   "$USER",
		"USER=bo\nA=$USER":                  "ann",
		"A=1\nA=2":                          "2",
		"A=${NO:-a}${EMPTY:-b}${EMPTY-c}":   "ab",
		"A=${NO+a}${EMPTY:+b}${EMPTY+c}":    "c",
		"A=${NO:-${NO-$USER}}!":             "ann!",
		"A=${USER:-$NO${NO:?}}${EMPTY?why}": "ann",
		`A=${NO:-{"a":1}}`:                  `{"a":1}`,
	} {
		variables, warnings, err := parse(text)
		require.NoError(t, err, text)
		assert.Empty(t, warnings, text)
		assert.Contains(t, variables, "A", text)
		assert.Equal(t, want, variables["A"], text)
	}
}

func TestMissingVariables(t *testing.T) {
	variables, warnings, err := parse("A=my$Secret\nUSER\nB=\"${Secret}\n\"\nSecret\nC=${1Secret")
	require.NoError(t, err)
	assert.Equal(t, map[string]string{"A": "my$Secret", "USER": "ann", "B": "${Secret}\n", "C": "${1Secret"}, variables)
	var lines []int
	for _, w := range warnings {
		lines = append(lines, w.Line)
		assert.NotContains(t, w.Message, "Secret")
	}
	assert.Equal(t, []int{1, 3, 5, 6}, lines)
}

func TestQuotesWithinAValue(t *testing.T) {
	for line, want := range map[string]string{
		`A="{"a":"b #c"}" # why`:   `{"a":"b #c"}`,
		`A='it's $USER'`:           `it's $USER`,
		`A="C:\new app" -v  # why`: `"C:\new app" -v`,
	} {
		variables, warnings, err := parse(line + "\nB=1")
		require.NoError(t, err, line)
		assert.Equal(t, map[string]string{"A": want, "B": "1"}, variables)
		assert.Len(t, warnings, 1, line)
	}
}

func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"A='\n'\n\nmy secret":                    "line 4: the line is not NAME=VALUE",
		"=1":                                     "line 1: the line is not NAME=VALUE",
		"#\nA=\"secret\nB=1":                     "line 2: A has no closing quote",
		"A=\"a\nB=\"secret\"":                    "line 1: A has text after its closing quote",
		"A=${B:-secret":                          "line 1: A has a ${ without its }",
		"A=${EMPTY:?ask the owner}":              "line 1: A needs a value in the variable EMPTY: ask the owner",
		"A=" + strings.Repeat("${B-", 40):        "nests more than 32 references",
		"A=x\n" + strings.Repeat("A=$A$A\n", 40): "larger than the limit of 1 MiB",
		"A=" + strings.Repeat("x", 1<<20):        "larger than the limit of 1 MiB",
	} {
		_, _, err := parse(text)
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), "secret")
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"A=b #c\nUSER", `A="${B:-$USER}\n"`, "export A: 'b\n\\''", "A=${B:+{${C?d}}}$$"} {
		f.Add(seed)
	}
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", "$$")
	f.Fuzz(func(t *testing.T, text string) {
		if _, _, err := parse(text); err != nil {
			var problem *envfile.Problem
			require.ErrorAs(t, err, &problem)
			require.LessOrEqual(t, problem.Line, 1+strings.Count(text, "\n"))
		}
		if len(text) < 1<<18 {
			variables, _, err := parse(`A="` + escape.Replace(text) + `"`)
			require.NoError(t, err)
			require.Equal(t, map[string]string{"A": text}, variables)
		}
	})
}
