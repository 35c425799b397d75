package version

import "golang.org/x/mod/semver"

// Compatible reports whether programs of versions a and b work together. Releases
// are compatible if they have the same major version and their minor versions differ
// by at most one. Other versions, such as "edge", are only compatible with themselves.
func Compatible(a, b string) bool {
	if a == b {
		return true
	}
	majorA, minorA, okA := release(a)
	majorB, minorB, okB := release(b)
	return okA && okB && majorA == majorB && minorA-minorB <= 1 && minorB-minorA <= 1
}

// Newer reports whether release a is newer than release b. It returns false for
// versions that are not releases, such as "edge".
func Newer(a, b string) bool {
	return semver.IsValid("v"+a) && semver.IsValid("v"+b) && semver.Compare("v"+a, "v"+b) > 0
}

// release returns the major and minor version of a release.
func release(version string) (major string, minor int, ok bool) {
	full := semver.MajorMinor("v" + version)
	if full == "" {
		return "", 0, false
	}
	major = semver.Major(full)
	for _, digit := range full[len(major)+1:] {
		minor = 10*minor + int(digit-'0')
	}
	return major, minor, true
}
