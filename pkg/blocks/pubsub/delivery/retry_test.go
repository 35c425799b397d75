package delivery

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

func TestDecide(t *testing.T) {
	failed := errors.New("POST /e responded with 500")
	twice, always := &resiliency.Policy{MaxRetries: 2}, &resiliency.Policy{MaxRetries: -1}
	never := &resiliency.Policy{MaxRetries: -1, Retryable: func(error) bool { return false }}
	for name, tt := range map[string]struct {
		failure
		want     action
		declared bool
	}{
		"the broker sends it again":                       {failure{err: failed, count: 1, redelivery: broker.Counted}, postpone, false},
		"also if the app asks for that":                   {failure{err: errRetry, count: 99, redelivery: broker.Counted}, postpone, false},
		"also if it does not count":                       {failure{err: failed, count: 1, redelivery: broker.Uncounted}, postpone, false},
		"also from memory":                                {failure{err: failed, count: 99, redelivery: broker.Counted, volatile: true}, postpone, false},
		"the broker would lose it":                        {failure{err: failed, count: 1, redelivery: broker.Never}, keep, false},
		"later events must not overtake the failed event": {failure{err: failed, count: 1, redelivery: broker.Counted, ordered: true}, keep, false},
		"a declared retry":                                {failure{err: failed, count: 2, declared: twice, redelivery: broker.Counted}, postpone, true},
		"a declared retry without an end":                 {failure{err: failed, count: 99, declared: always, deadLetters: true, redelivery: broker.Counted}, postpone, true},
		"a declared retry that nobody counts":             {failure{err: failed, count: 2, declared: twice, redelivery: broker.Uncounted}, keep, true},
		"a declared retry in order":                       {failure{err: failed, count: 2, declared: twice, redelivery: broker.Counted, ordered: true}, keep, true},
		"after the declared retries":                      {failure{err: failed, count: 3, declared: twice, redelivery: broker.Counted}, postpone, false},
		"after those that nobody counts":                  {failure{err: failed, count: 3, declared: twice, redelivery: broker.Uncounted}, postpone, false},
		"after those, in memory":                          {failure{err: failed, count: 3, declared: twice, redelivery: broker.Counted, volatile: true}, drop, false},
		"after those, with dead letters":                  {failure{err: failed, count: 3, declared: twice, deadLetters: true, volatile: true}, deadLetter, false},
		"dead letters without a policy":                   {failure{err: failed, count: 1, deadLetters: true, redelivery: broker.Counted}, deadLetter, false},
		"a failure that the policy leaves out":            {failure{err: failed, count: 1, declared: never, deadLetters: true}, deadLetter, false},
		"the broker gives it up, in order too":            {failure{err: failed, count: 1, rejectable: true, ordered: true}, reject, false},
		"but not before the declared retries":             {failure{err: failed, count: 2, declared: twice, rejectable: true, redelivery: broker.Uncounted}, keep, true},
		"nor with a dead-letter topic":                    {failure{err: failed, count: 1, rejectable: true, deadLetters: true}, deadLetter, false},
		"nor without a callback":                          {failure{err: errNoHandler, count: 1, rejectable: true, redelivery: broker.Uncounted}, postpone, false},
		"the app drops it":                                {failure{err: errDropped, count: 1, declared: always}, drop, false},
		"the app drops it, with dead letters":             {failure{err: errDropped, count: 1, declared: always, deadLetters: true}, deadLetter, false},
		"expired":                                         {failure{err: errExpired, count: 1}, drop, false},
		"expired, with dead letters":                      {failure{err: errExpired, count: 1, deadLetters: true}, deadLetter, false},
		"no rule matches":                                 {failure{err: subscription.ErrNoRoute, count: 1}, drop, false},
		"no rule matches, with dead letters":              {failure{err: subscription.ErrNoRoute, count: 1, declared: always, deadLetters: true}, deadLetter, false},
		"no rule matches a dead letter":                   {failure{err: subscription.ErrNoRoute, count: 1, deadLetters: true, fromDeadLetterTopic: true}, drop, false},
		"the app is away":                                 {failure{err: errAppUnavailable, count: 3, declared: twice, deadLetters: true, volatile: true}, waitForApp, false},
		"the circuit breaker is open":                     {failure{err: resiliency.ErrRefused, count: 1, deadLetters: true}, waitForApp, false},
		"no callback is no dead letter":                   {failure{err: errNoHandler, count: 1, deadLetters: true, redelivery: broker.Counted}, postpone, false},
		"no callback does not drop from memory":           {failure{err: errNoHandler, count: 3, declared: twice, redelivery: broker.Counted, volatile: true}, postpone, false},
	} {
		next, declared := decide(tt.failure)
		require.Equal(t, tt.want, next, name)
		require.Equal(t, tt.declared, declared, name)
	}
}
