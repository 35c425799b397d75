package inject

import "strings"

// Flags returns the flags that a sidecar gets from its pod's annotations, each as one argument such as "--log-level=debug".
// It leaves out the defaults and the flags of the cluster, so it suits a sidecar that runs elsewhere.
func Flags(annotations map[string]string) (flags []string) {
	c, _ := Read(annotations)
	args := arguments(c.args(&Settings{}))
	for _, a := range table {
		_, value, given := a.find(annotations)
		switch {
		case !given || a.Flag == "":
		case value == "" && a.blank:
			flags = append(flags, a.Flag+"=")
		case value != "":
			flags = append(flags, args.joined(a.Flag)...)
		}
	}
	return flags
}

// joined returns a flag and its value as one argument, or nothing if the flag is missing.
func (a arguments) joined(flag string) []string {
	for i, arg := range a {
		hasValue := i+1 < len(a) && !strings.HasPrefix(a[i+1], "--")
		switch {
		case arg == flag && hasValue:
			return []string{flag + "=" + a[i+1]}
		case arg == flag, strings.HasPrefix(arg, flag+"="):
			return []string{arg}
		}
	}
	return nil
}
