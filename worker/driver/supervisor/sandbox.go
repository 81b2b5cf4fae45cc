package supervisor

import (
	"reflect"
	"slices"
)

// sandboxes lists the settings that give a service its own view of the file system or its own users
// (exec_needs_mount_namespace in systemd's src/core/exec-invoke.c), each with the value that turns it off.
var sandboxes = []struct{ setting, off string }{
	{"DynamicUser", "no"},
	{"PrivateTmp", "no"},
	{"PrivateDevices", "no"},
	{"PrivateMounts", "no"},
	{"PrivateIPC", "no"},
	{"PrivateUsers", "no"},
	{"ProtectSystem", "no"},
	{"ProtectHome", "no"},
	{"ProtectKernelTunables", "no"},
	{"ProtectKernelModules", "no"},
	{"ProtectKernelLogs", "no"},
	{"ProtectControlGroups", "no"},
	{"ProtectProc", "default"},
	{"ProcSubset", "all"},
	{"RootDirectory", ""},
	{"ReadWritePaths", ""},
	{"ReadOnlyPaths", ""},
	{"InaccessiblePaths", ""},
	{"ExecPaths", ""},
	{"NoExecPaths", ""},
	{"BindPaths", ""},
	{"BindReadOnlyPaths", ""},
	{"TemporaryFileSystem", ""},
	{"RootImage", ""},
	{"PrivateNetwork", "no"},
	{"PrivatePIDs", "no"},
}

// noPlaceholder lists the sandbox settings with which no tree can be restored into a placeholder's sandbox.
var noPlaceholder = []string{"RootDirectory=", "RootImage=", "TemporaryFileSystem=", "PrivateNetwork=no", "PrivatePIDs=no"}

// Unseated returns the lines of w.Sandbox to add to a unit whose tree cannot be restored into a placeholder's sandbox:
// the lines that are in noPlaceholder, which are the likely cause, or all lines if there are none.
func (w Watch) Unseated() []string {
	if causes := slices.DeleteFunc(slices.Clone(w.Sandbox), func(line string) bool { return !slices.Contains(noPlaceholder, line) }); len(causes) > 0 {
		return causes
	}
	return w.Sandbox
}

// sandboxOf returns the lines of a unit's file that turn off what gives the service a file system of its own.
func sandboxOf(service map[string]any) (off []string) {
	for _, s := range sandboxes {
		v := reflect.ValueOf(service[s.setting])
		switch v.Kind() {
		case reflect.Bool:
			if !v.Bool() {
				continue
			}
		case reflect.String:
			if v.String() == s.off || v.String() == "" {
				continue
			}
		case reflect.Slice:
			if v.Len() == 0 {
				continue
			}
		default: // this systemd does not know it
			continue
		}
		off = append(off, s.setting+"="+s.off)
	}
	return off
}
