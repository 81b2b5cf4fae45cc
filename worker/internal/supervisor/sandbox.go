package supervisor

import (
	"reflect"
	"slices"
)

// sandboxes are the settings that give a service a file system of its own, or users (exec_needs_mount_namespace in
// systemd's src/core/exec-invoke.c), with what turns each off.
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

// Unseated returns the lines of Sandbox that a tree needs if it cannot have a placeholder: those that may be the cause,
// or else all.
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
