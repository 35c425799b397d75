package budget_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

var first, second, urgent = budget.Class{Name: "first"}, budget.Class{Name: "second"}, budget.Class{Urgent: true}

func TestRoomGoesToUrgentWorkAndThenToTheSmallestClass(t *testing.T) {
	b := budget.New(100, 0)
	b.Take(first, 20)
	b.Take(second, 10)
	b.Take(urgent, 30)
	filler := b.Take(budget.Class{}, 40)
	var order []string
	request := func(c budget.Class, id string, weight int64) {
		b.Request(c, id, weight, func() { order = append(order, id) })
	}
	request(first, "a", 10)
	request(first, "large", 20)
	request(second, "b", 10)
	request(urgent, "c", 10)
	filler.Release()
	filler.Release()
	request(first, "behind the large one", 1)
	assert.Equal(t, []string{"c", "b", "a"}, order)
	assert.Equal(t, 2, b.AllWaiting())
}

func TestEachClassMakesProgressInAFullBudget(t *testing.T) {
	b := budget.New(100, 10)
	huge := b.Request(first, "", 1000, nil)
	assert.True(t, huge.Granted())
	assert.True(t, b.Request(second, "", 10, nil).Granted())
	assert.True(t, b.Request(second, "", 10, nil).Granted())

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := b.Acquire(ctx, second, "", 1)
	require.ErrorIs(t, err, context.Canceled)
	assert.Zero(t, b.AllWaiting())

	next := b.Request(first, "", 1000, func() {})
	assert.False(t, next.Granted())
	huge.Release()
	assert.True(t, next.Granted())
}
