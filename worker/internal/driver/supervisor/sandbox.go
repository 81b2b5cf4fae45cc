package supervisor

import "reflect"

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
