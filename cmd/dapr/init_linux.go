package main

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

// orphanGrace is how long the local service may take to close its files, before the end of the container kills it.
const orphanGrace = 3 * time.Second

// runAsInit runs the command in a child if this is the first process of a container, and returns its exit code.
// That process inherits all orphans, which stay zombies unless it waits for them. The command cannot wait for any child
// itself, because it would take the exit codes of its apps from os/exec.
func runAsInit() (code int, ran bool) {
	if os.Getpid() != 1 {
		return 0, false
	}
	program, err := os.Executable()
	if err != nil {
		return 0, false
	}
	requests := make(chan os.Signal, 4)
	signal.Notify(requests, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	defer signal.Stop(requests)
	// In the group of this process, the child would get each Ctrl-C twice, and the second one skips the grace period.
	foreground, err := unix.IoctlGetInt(0, unix.TIOCGPGRP)
	group := &syscall.SysProcAttr{Setpgid: true, Foreground: err == nil && foreground == 1}
	child, err := syscall.ForkExec(program, os.Args, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: group})
	if err != nil {
		return 0, false
	}
	exit := make(chan int)
	go reap(child, exit)
	for {
		select {
		case request := <-requests:
			_ = syscall.Kill(child, request.(syscall.Signal)) // it may have just exited
		case code = <-exit:
			stopOrphans()
			select {
			case <-exit:
			case <-time.After(orphanGrace):
			}
			return code, true
		}
	}
}

// reap waits for all children. It sends the exit code of one, and closes the channel when none is left.
func reap(child int, exit chan<- int) {
	defer close(exit)
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.ECHILD):
			return
		case pid == child && status.Signaled():
			exit <- 128 + int(status.Signal())
		case pid == child:
			exit <- status.ExitStatus()
		}
	}
}

func stopOrphans() {
	procs, _ := procfs.AllProcs() // the kernel ends those that are not found
	for _, proc := range procs {
		if process.IsChild(proc.PID, 1) {
			_ = syscall.Kill(proc.PID, syscall.SIGTERM)
		}
	}
}
