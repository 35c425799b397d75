package workflow

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

const (
	// optionPrefix begins the options of a start that are meant for the sidecar. Any other option is the caller's own.
	optionPrefix = "dapr.workflow."
	// startTimeOption delays the start of a workflow.
	startTimeOption = optionPrefix + "start_time"
	// orderingKeyOption makes the instances with the same value run one at a time.
	orderingKeyOption = optionPrefix + "ordering_key"
	// orderingPolicyOption says what an instance does if the one before it has failed.
	orderingPolicyOption = optionPrefix + "ordering_on_predecessor_failure"

	// maxOrderingKey limits an ordering key, in characters.
	maxOrderingKey = 64
)

var (
	startOptions = []string{startTimeOption, orderingKeyOption, orderingPolicyOption}
	startParams  = jsonbody.Params(startOptions, "instanceID", "appID")
	// instancesParams are the query parameters of the route with which the CLI starts an instance.
	instancesParams = jsonbody.Params(startOptions)
	// orStartParams has the options too, so that a misspelled one is refused like the option itself.
	orStartParams = jsonbody.Params(startOptions, "input", "eventID", "appID")
)

// optionsInURL returns the options for the sidecar among the parameters of a start, which may be written as metadata.
func optionsInURL(r *http.Request, params *jsonbody.Form) (map[string]string, error) {
	options := make(map[string]string)
	for param, values := range urlquery.Values(r.URL.RawQuery) {
		name := strings.TrimPrefix(param, "metadata.")
		if !strings.HasPrefix(name, optionPrefix) {
			continue
		}
		if _, repeated := options[name]; repeated || len(values) > 1 {
			return nil, errInvalid(starting.code, "the option %.100q appears twice in the URL: remove one", name)
		}
		options[name] = values[0]
	}
	// This check comes first, because CheckParams would log an unknown option as ignored.
	if err := checkOptionNames(options); err != nil {
		return nil, err
	}
	return options, params.CheckParams(r)
}

func checkOptionNames(options map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if strings.HasPrefix(name, optionPrefix) && options[name] != "" && !slices.Contains(startOptions, name) {
			return errInvalid(starting.code, "the option %.100q is unknown, and ignoring it could change how the workflow runs: "+
				"remove it, or upgrade the sidecar. This one knows %s", name, strings.Join(startOptions, ", "))
		}
	}
	return nil
}

// applyOptions adds the options of the management API to a start that has no tags. An empty option counts as absent.
func applyOptions(req *protos.CreateInstanceRequest, options map[string]string) error {
	if err := checkOptionNames(options); err != nil {
		return err
	}
	if text := options[startTimeOption]; text != "" {
		at, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return errInvalid(starting.code, "the option %s is %.100q: use a time such as 2026-01-02T15:04:05Z", startTimeOption, text)
		}
		req.ScheduledStartTimestamp = timestamppb.New(at)
	}
	key := options[orderingKeyOption]
	if err := checkOrderingKey(key); err != nil {
		return err
	}
	if key != "" {
		req.Tags = map[string]string{workflowkey.OrderingTag: key}
	}
	return checkOrderingPolicy(options[orderingPolicyOption], key)
}

// checkOrderingKey applies the rule of Dapr 1.20. The empty key stands for none.
func checkOrderingKey(key string) error {
	if utf8.RuneCountInString(key) > maxOrderingKey || !isPlainName(key) {
		return errInvalid(starting.code, "the ordering key %.100q is invalid: use at most %d letters, digits, '-' and '_'", key, maxOrderingKey)
	}
	return nil
}

func checkOrderingPolicy(policy, key string) error {
	if policy != "" && key == "" {
		return errInvalid(starting.code, "the option %s needs an ordering key: set %s too", orderingPolicyOption, orderingKeyOption)
	}
	switch strings.ToLower(policy) {
	case "", "continue":
		return nil
	case "block", "cancel":
		return errInvalid(starting.code, "the ordering policy %q is not supported, because this sidecar runs an instance even if the one before it has failed: "+
			"set %s to continue, and let the workflow check the earlier result", policy, orderingPolicyOption)
	}
	return errInvalid(starting.code, "the option %s is %.100q: use continue", orderingPolicyOption, policy)
}
