package testclock

const CallPatience, HoldAtMost = callPatience, holdAtMost

func (c *Clock) LimitSteps(n int) { c.maxSteps = n }
