package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Session is what all runs of this process share: a job object, which Windows ends when the
// CLI ends, even if the CLI is killed.
type Session struct {
	job windows.Handle
	// watchdog is the command that calls Watch, and env its environment.
	watchdog, env []string
	// starting is held while startWithCtrlC changes a setting of the whole process.
	starting sync.Mutex
}

// NewSession creates the job object. Without a watchdog command, apps share the console of the CLI.
func NewSession(watchdog, env []string) (*Session, error) {
	name, err := windows.UTF16PtrFromString(jobName(os.Getpid()))
	if err != nil {
		return nil, err
	}
	job, err := newJob(name)
	return &Session{job: job, watchdog: watchdog, env: env}, err
}

// OwnSession starts a process that the end of the console does not reach. The process gets a console
// without a window, because requests to end reach its apps through a console.
func OwnSession() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NO_WINDOW | windows.CREATE_NEW_PROCESS_GROUP}
}

// Close closes the job object, which ends the processes that are left in it.
func (s *Session) Close() error { return windows.CloseHandle(s.job) }

// keepOpen does nothing, because no program outlives this process.
func (*Session) keepOpen(*os.File) (release func()) { return func() {} }

// Supervisor starts and ends the processes of one run.
type Supervisor struct {
	footprint Footprint
	session   *Session
	// job is the job object of this run.
	job windows.Handle
	// asked has the process groups that were asked to end, and whether that worked.
	asked map[int]bool
	// ownConsole tells that the app has a console of its own instead of a process group.
	ownConsole bool
	// killedApp is the last app whose processes were killed, as in Footprint.App, or 0.
	killedApp int
}

// NewSupervisor returns the supervisor of a run in the session.
func NewSupervisor(f Footprint, s *Session) (*Supervisor, error) {
	job, err := newJob(nil)
	return &Supervisor{footprint: f, session: s, job: job, asked: make(map[int]bool)}, err
}

// newJob creates a job object whose processes end when its last handle is closed.
// Processes cannot leave it. Only the user and the system have access, and child
// processes do not inherit the handle.
func newJob(name *uint16) (windows.Handle, error) {
	job, err := windows.CreateJobObject(nil, name)
	if err != nil {
		return 0, fmt.Errorf("create a job object: %w", err)
	}
	limits := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
		BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{
			LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE,
		},
	}
	if _, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits))); err != nil {
		return 0, errors.Join(fmt.Errorf("set up a job object: %w", err), windows.CloseHandle(job))
	}
	return job, nil
}

// start starts cmd suspended and resumes it when it is in the job objects. All processes
// that it starts are then in them too.
func (s *Supervisor) start(which Part, cmd *exec.Cmd) error {
	cmd.Env = s.footprint.Mark(cmd.Env)
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_SUSPENDED | windows.CREATE_NEW_PROCESS_GROUP}
	if which == AppPart {
		if s.ownConsole = len(s.session.watchdog) > 0 && !usesConsole(cmd); s.ownConsole {
			cmd.SysProcAttr.CreationFlags = windows.CREATE_SUSPENDED | windows.CREATE_NO_WINDOW
		}
	}
	if isBatch(cmd.Path) {
		if err := throughShell(cmd); err != nil {
			return err
		}
	}
	if err := s.session.startWithCtrlC(cmd); err != nil {
		return err
	}
	var assigned error
	err := cmd.Process.WithHandle(func(handle uintptr) {
		process := windows.Handle(handle)
		for _, job := range []windows.Handle{s.session.job, s.job} {
			if assigned = windows.AssignProcessToJobObject(job, process); assigned != nil {
				return
			}
		}
		assigned = resume(process)
	})
	if err = errors.Join(err, assigned); err != nil {
		err = errors.Join(fmt.Errorf("put process %d into the job: %w", cmd.Process.Pid, err), cmd.Process.Kill())
		_ = cmd.Wait() // it reports the kill
		return err
	}
	if which == AppPart {
		s.footprint.App = cmd.Process.Pid
	} else {
		s.footprint.Sidecar = cmd.Process.Pid
	}
	return nil
}

// throughShell makes cmd run a batch file with cmd.exe and correctly quoted arguments.
func throughShell(cmd *exec.Cmd) error {
	line, err := batchLine(cmd.Path, cmd.Args[1:])
	if err != nil {
		return err
	}
	system, err := windows.GetSystemDirectory()
	if err != nil {
		return fmt.Errorf("find the shell: %w", err)
	}
	cmd.Path = filepath.Join(system, "cmd.exe")
	cmd.SysProcAttr.CmdLine = line
	return nil
}

func resume(process windows.Handle) error {
	status, _, _ := windows.NewLazySystemDLL("ntdll.dll").NewProc("NtResumeProcess").Call(uintptr(process))
	if status != 0 {
		return fmt.Errorf("resume: %w", windows.NTStatus(status))
	}
	return nil
}

// find lists the running processes of both parts. The sidecar starts no processes.
func (s *Supervisor) find() (app, sidecar []int, err error) {
	// JOBOBJECT_BASIC_PROCESS_ID_LIST with space for 4096 processes.
	var list struct {
		Assigned, Count uint32
		PIDs            [4096]uintptr
	}
	err = windows.QueryInformationJobObject(s.job, windows.JobObjectBasicProcessIdList,
		uintptr(unsafe.Pointer(&list)), uint32(unsafe.Sizeof(list)), nil)
	if err != nil && !errors.Is(err, windows.ERROR_MORE_DATA) {
		return nil, nil, fmt.Errorf("list the job's processes: %w", err)
	}
	for _, pid := range list.PIDs[:list.Count] {
		if int(pid) == s.footprint.Sidecar {
			sidecar = append(sidecar, int(pid))
		} else {
			app = append(app, int(pid))
		}
	}
	return app, sidecar, nil
}

// ask asks the group of a process to end, with a console event. It asks each group only
// once, because many programs end at once after a second event. It returns false without a
// console, which the event needs.
func (s *Supervisor) ask(pid int) bool {
	group := s.footprint.App
	if pid == s.footprint.Sidecar {
		group = pid
	}
	if heard, known := s.asked[group]; known {
		return heard
	}
	if s.ownConsole && pid != s.footprint.Sidecar {
		pids, err := s.Members(AppPart)
		s.asked[group] = err == nil && s.session.askConsole(pids)
	} else {
		s.asked[group] = windows.GenerateConsoleCtrlEvent(windows.CTRL_BREAK_EVENT, uint32(group)) == nil
	}
	return s.asked[group]
}

// kill ends all processes in the job at once, so that none can start another meanwhile.
func (s *Supervisor) kill([]int) { _ = windows.TerminateJobObject(s.job, killedCode) }

// Close closes the job object, which ends the processes that are left in it.
func (s *Supervisor) Close() error { return windows.CloseHandle(s.job) }

// EndAbandoned does nothing: Windows ends a run with its CLI.
func EndAbandoned(context.Context, layout.Layout, instances.Instance) (ended bool, err error) {
	return false, nil
}

// IsChild reports whether parent is running and started pid, which is running too.
func IsChild(pid, parent int) bool {
	return Alive(pid) && Alive(parent) && int(processEntries()[pid].ParentProcessID) == parent
}

// processEntries returns all processes by their ids, or none if Windows denies the list.
func processEntries() map[int]windows.ProcessEntry32 {
	snapshot, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		return nil
	}
	defer windows.CloseHandle(snapshot)
	entries := make(map[int]windows.ProcessEntry32)
	entry := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err = windows.Process32First(snapshot, &entry); err == nil; err = windows.Process32Next(snapshot, &entry) {
		entries[int(entry.ProcessID)] = entry
	}
	return entries
}

// Alive reports whether a process is running.
func Alive(pid int) bool {
	h, err := windows.OpenProcess(windows.SYNCHRONIZE, false, uint32(pid))
	if err != nil {
		return false
	}
	defer windows.CloseHandle(h)
	event, err := windows.WaitForSingleObject(h, 0)
	return err == nil && event == uint32(windows.WAIT_TIMEOUT)
}
