package testclock

const CallPatience = callPatience

func (c *Clock) LimitSteps(n int) { c.maxSteps = n }
