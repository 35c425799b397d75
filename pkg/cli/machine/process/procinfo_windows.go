package process

import (
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/windows"
)

func lookUp(pid int) (info, bool) {
	h, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, uint32(pid))
	if err != nil {
		return info{}, false
	}
	defer windows.CloseHandle(h)
	var basic windows.PROCESS_BASIC_INFORMATION
	if windows.NtQueryInformationProcess(h, windows.ProcessBasicInformation, unsafe.Pointer(&basic), uint32(unsafe.Sizeof(basic)), nil) != nil {
		return info{}, false
	}
	i := info{parent: int(basic.InheritedFromUniqueProcessId)}
	line := new(struct {
		windows.NTUnicodeString
		_ [1 << 15]uint16 // the text
	})
	if windows.NtQueryInformationProcess(h, windows.ProcessCommandLineInformation, unsafe.Pointer(line), uint32(unsafe.Sizeof(*line)), nil) == nil {
		i.command = line.String()
	}
	return i, true
}

// ClientOf returns the process that has connected from one TCP port of this machine to another, or 0 if that is not known.
func ClientOf(from, to int, _ []int) int {
	const (
		ownerOfConnections = 4 // TCP_TABLE_OWNER_PID_CONNECTIONS
		// The size of MIB_TCPROW_OWNER_PID, and the offsets of its fields.
		rowSize, localPort, remotePort, owner = 24, 8, 16, 20
	)
	call := windows.NewLazySystemDLL("iphlpapi.dll").NewProc("GetExtendedTcpTable")
	if call.Find() != nil {
		return 0
	}
	table := make([]byte, 1<<20)
	size := uint32(len(table))
	if code, _, _ := call.Call(uintptr(unsafe.Pointer(&table[0])), uintptr(unsafe.Pointer(&size)), 0, windows.AF_INET, ownerOfConnections, 0); code != 0 {
		return 0
	}
	for n := range int(binary.LittleEndian.Uint32(table)) {
		row := table[4+n*rowSize:]
		if int(binary.BigEndian.Uint16(row[localPort:])) == from && int(binary.BigEndian.Uint16(row[remotePort:])) == to {
			return int(binary.LittleEndian.Uint32(row[owner:]))
		}
	}
	return 0
}
