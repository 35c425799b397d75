package process

import (
	"slices"
	"time"
)

// scanInterval is the time between two scans for new processes of a run, while all known ones are still running.
const scanInterval = 50 * time.Millisecond

// census has the processes of a run that is ending. Checking these is cheap, whereas a scan lists all of the machine.
type census struct {
	find    func() (app, sidecar []int, err error)
	parts   [2][]int // by Part
	scanned time.Time
}

// update scans again if a process has ended, which may have left children, or if scanInterval has passed.
func (c *census) update() error {
	hasEnded := func(pid int) bool { return !Alive(pid) }
	if time.Since(c.scanned) < scanInterval && !slices.ContainsFunc(c.all(), hasEnded) {
		return nil
	}
	app, sidecar, err := c.find()
	if err != nil {
		return err
	}
	c.parts = [2][]int{AppPart: app, SidecarPart: sidecar}
	c.scanned = time.Now()
	return nil
}

func (c *census) all() []int { return slices.Concat(c.parts[:]...) }
