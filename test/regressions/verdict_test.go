package regressions

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// rounds is how often in a row a flow must succeed on the release and differ on the candidate. A flow that succeeds by
// chance does that on equal builds in at most one of 4^rounds scenarios.
const rounds = 5

type status string

const (
	same           status = "same"
	failsOnRelease status = "failed on the release"
	unrepeatable   status = "differed by chance"
	regressed      status = "regressed"
)

type verdict struct {
	status     status
	difference string
}

// judge returns a verdict for each flow. It plays another round only while a flow has differed in all so far. play runs
// all flows, but need not wait for the end of others than the suspects.
func judge(flows []flow, play func(suspects []int) (release, candidate []outcome)) []verdict {
	verdicts := make([]verdict, len(flows))
	var suspects []int
	for i := range flows {
		suspects = append(suspects, i)
	}
	var want []outcome
	for round := 0; round < rounds && len(suspects) > 0; round++ {
		release, candidate := play(suspects)
		first := round == 0
		if first {
			want = release
		}
		for _, i := range suspects {
			switch text := difference(want[i], candidate[i]); {
			case !want[i].succeeded(flows[i]):
				verdicts[i].status = failsOnRelease
			case first && text == "":
				verdicts[i].status = same
			case text == "" || difference(want[i], release[i]) != "":
				verdicts[i].status = unrepeatable
			default:
				verdicts[i] = verdict{regressed, text}
			}
		}
		suspects = slices.DeleteFunc(suspects, func(i int) bool { return verdicts[i].status != regressed })
	}
	return verdicts
}

func TestJudge(t *testing.T) {
	const (
		lost    = "0-0 returned null\n"
		good    = lost + "0-0 handled 0 [7]\n"
		other   = lost + "0-0 handled 0 [8]\n"
		twice   = good + "0-0 handled 0 [7]\n"
		refused = "0-0 error 429\n"
	)
	flows := []flow{{Via: "topic", Count: 1}}
	for name, c := range map[string]struct {
		release, candidate []string // the notes of each round, of which the last repeats
		want               status
		rounds             int
	}{
		"another sequence":        {[]string{good}, []string{"0-0 handled 0 [7]\n" + lost}, same, 1},
		"refused":                 {[]string{good}, []string{refused}, regressed, rounds},
		"lost":                    {[]string{good}, []string{lost}, regressed, rounds},
		"another result":          {[]string{good}, []string{other}, regressed, rounds},
		"one more side effect":    {[]string{good}, []string{twice}, regressed, rounds},
		"an unlucky candidate":    {[]string{good}, []string{lost, lost, good}, unrepeatable, 3},
		"a lucky release":         {[]string{good, lost}, []string{lost}, unrepeatable, 2},
		"a loss that is fixed":    {[]string{lost}, []string{good}, failsOnRelease, 1},
		"a repeat that is fixed":  {[]string{twice}, []string{good}, failsOnRelease, 1},
		"an app that never works": {[]string{""}, []string{""}, failsOnRelease, 1},
	} {
		played := 0
		verdicts := judge(flows, func([]int) (release, candidate []outcome) {
			played++
			return parseNotes(flows, c.release[min(played, len(c.release))-1]), parseNotes(flows, c.candidate[min(played, len(c.candidate))-1])
		})
		assert.Equal(t, c.want, verdicts[0].status, name)
		assert.Equal(t, c.rounds, played, name)
	}
}
