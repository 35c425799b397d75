package dockerfile

import (
	"regexp"
	"strconv"
)

// A project that names no version gets these. Its pinned packages often have no binaries for a later one, and a slim
// image cannot compile them.
const (
	defaultPythonMinor = 13
	defaultNode        = 22
)

var (
	// pinnedPython matches a .python-version, and the one minor version that a manifest allows.
	pinnedPython = regexp.MustCompile(`(?m)(?:\A|python(?:_version)? *= *"(?:==|~)?)(3\.\d+)[\d.*]*(?:"|\s*$)`)
	// pythonLimit matches the first minor version that a manifest does not allow, unless that is still to come.
	pythonLimit = regexp.MustCompile(`python *= *"[^"]*< *3\.(9|1[0-4])\b`)
	// pythonMinimum matches the first minor version that a manifest allows.
	pythonMinimum = regexp.MustCompile(`python *= *"(?:[^"]*, *)?(?:>=|~=|\^) *3\.(\d+)`)
	// environmentPython matches the version in the pyvenv.cfg of venv, virtualenv or uv.
	environmentPython = regexp.MustCompile(`(?m)^version(?:_info)? *= *(3\.\d+)`)

	// pinnedNode matches the one major version that a .nvmrc, a .node-version or the field "engines" allows.
	pinnedNode = regexp.MustCompile(`^\s*(?:[v^~=]|>= *\d[\d.]* +<= *)?(\d\d)[\d.x*]*\s*$`)
	// nodeLimit matches the first major version that the field does not allow, and nodeMinimum the first that it does.
	nodeLimit   = regexp.MustCompile(`< *(\d\d)[.0]*\s*$`)
	nodeMinimum = regexp.MustCompile(`^\s*(?:>=|\^)? *(\d\d)`)
)

// numberIn returns the number in the first group of a pattern, or 0 without a match.
func numberIn(text string, pattern *regexp.Regexp) int {
	match := pattern.FindStringSubmatch(text)
	if match == nil {
		return 0
	}
	number, _ := strconv.Atoi(match[1]) // it has only digits
	return number
}

// pythonVersion returns the version that a project asks for or runs on, or "" if the default suits it.
func pythonVersion(app App, dir string) string {
	manifests := textOf(dir, "pyproject.toml", "Pipfile")
	var texts []string
	for _, above := range Upward(dir, app.Top) {
		texts = append(texts, textOf(above, ".python-version"))
	}
	for _, text := range append(texts, manifests) {
		if match := pinnedPython.FindStringSubmatch(text); match != nil {
			return match[1]
		}
	}
	for _, above := range Upward(dir, app.Top) {
		environments := textOf(above, ".venv/pyvenv.cfg", "venv/pyvenv.cfg", "env/pyvenv.cfg")
		if match := environmentPython.FindStringSubmatch(environments); match != nil {
			return match[1]
		}
	}
	if limit := numberIn(manifests, pythonLimit); limit > 0 {
		return "3." + strconv.Itoa(limit-1)
	}
	if minimum := numberIn(manifests, pythonMinimum); minimum > defaultPythonMinor {
		return "3." + strconv.Itoa(minimum)
	}
	return ""
}

// nodeVersion returns the major version that a project asks for, or "" if the default suits it.
func nodeVersion(app App, dir string) string {
	for _, above := range Upward(dir, app.Top) {
		allowed := readPackage(above).Engines.Node
		for _, text := range []string{textOf(above, ".nvmrc"), textOf(above, ".node-version"), allowed} {
			if pinned := numberIn(text, pinnedNode); pinned > 0 {
				return strconv.Itoa(pinned)
			}
		}
		if limit := numberIn(allowed, nodeLimit); limit > 0 && limit <= defaultNode {
			return strconv.Itoa(limit - 1)
		}
		if minimum := numberIn(allowed, nodeMinimum); minimum > defaultNode {
			return strconv.Itoa(minimum)
		}
	}
	return ""
}
