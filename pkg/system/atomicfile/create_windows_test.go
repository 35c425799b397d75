package atomicfile

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"
)

func TestOnlyAPrivateFileIgnoresTheAccessListOfItsDirectory(t *testing.T) {
	dir := t.TempDir()
	forEveryone, err := windows.SecurityDescriptorFromString("D:(A;OICI;FA;;;WD)")
	require.NoError(t, err)
	list, _, err := forEveryone.DACL()
	require.NoError(t, err)
	require.NoError(t, windows.SetNamedSecurityInfo(dir, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION, nil, nil, list, nil))
	for perm, public := range map[fs.FileMode]bool{0o600: false, 0o644: true} {
		path := filepath.Join(dir, "backup")
		require.NoError(t, WriteFile(path, []byte("key"), perm))
		found, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
		require.NoError(t, err)
		require.Equal(t, public, strings.Contains(found.String(), ";WD)"), found.String())
	}
}
