package process

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/windows"
)

// RequestStop asks the CLI with the given process id to end its run. If the process does not
// wait for such requests, RequestStop kills it.
func RequestStop(pid int) error {
	name, err := windows.UTF16PtrFromString(stopEvent(pid))
	if err != nil {
		return err
	}
	event, err := windows.OpenEvent(windows.EVENT_MODIFY_STATE, false, name)
	if err != nil {
		// The event does not exist, or belongs to another login session.
		p, err := os.FindProcess(pid)
		if err != nil {
			return err
		}
		defer p.Release()
		return p.Kill()
	}
	defer windows.CloseHandle(event)
	return windows.SetEvent(event)
}

// StopRequests returns a channel that delivers the first call of RequestStop for this process.
// Only the user and the system have access to the event.
func StopRequests(ctx context.Context) (<-chan struct{}, error) {
	name, err := windows.UTF16PtrFromString(stopEvent(os.Getpid()))
	if err != nil {
		return nil, err
	}
	// All runs of one CLI share the event. It is never reset, so that it reaches all of them.
	const manualReset = 1
	event, err := windows.CreateEvent(nil, manualReset, 0, name)
	if err != nil && !errors.Is(err, windows.ERROR_ALREADY_EXISTS) {
		return nil, fmt.Errorf("create the stop event: %w", err)
	}
	over, err := windows.CreateEvent(nil, manualReset, 0, nil)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create an event: %w", err), windows.CloseHandle(event))
	}
	unwatch := context.AfterFunc(ctx, func() { _ = windows.SetEvent(over) })
	requests := make(chan struct{})
	go func() {
		defer windows.CloseHandle(event)
		defer windows.CloseHandle(over)
		defer func() {
			if !unwatch() {
				// Wait for the function above, which still uses the handle.
				_, _ = windows.WaitForSingleObject(over, windows.INFINITE)
			}
		}()
		if first, err := windows.WaitForMultipleObjects([]windows.Handle{event, over}, false, windows.INFINITE); err != nil || first != windows.WAIT_OBJECT_0 {
			return
		}
		select {
		case requests <- struct{}{}:
		case <-ctx.Done():
		}
	}()
	return requests, nil
}
