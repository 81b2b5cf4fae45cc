package configs

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// field is one leaf of a configuration.
type field struct {
	key   string // dotted, as in log.level
	help  string
	port  string   // default port of an address; "" if the field is not an address
	words []string // the allowed values, if they are restricted
	value reflect.Value
}

// fields lists the leaves of the struct that cfg points to, in their order.
func fields(cfg any) []field { return leaves("", reflect.ValueOf(cfg).Elem()) }

func leaves(prefix string, v reflect.Value) (all []field) {
	for i := range v.NumField() {
		tag := v.Type().Field(i).Tag
		key := prefix + tag.Get("yaml")
		if f := v.Field(i); f.Kind() == reflect.Struct {
			all = append(all, leaves(key+".", f)...)
		} else {
			own := field{key: key, help: tag.Get("help"), port: tag.Get("port"), value: f}
			if words, ok := tag.Lookup("words"); ok {
				own.words = strings.Split(words, ",")
			}
			all = append(all, own)
		}
	}
	return all
}

// env is the variable that overrules the file.
func (f field) env() string { return "DROVER_" + strings.ToUpper(strings.ReplaceAll(f.key, ".", "_")) }

// flag is the name of the flag that overrules both.
func (f field) flag() string { return strings.NewReplacer(".", "-", "_", "-").Replace(f.key) }

// set gives the leaf a value from a file (scalars as text, or a list) or from a flag or the environment (all as text).
func (f field) set(v any) error {
	if _, ok := f.value.Interface().(List); ok {
		var items []string
		err := field{port: f.port, value: reflect.ValueOf(&items).Elem()}.set(v)
		f.value.SetString(strings.Join(items, ","))
		return err
	}
	if list, ok := v.([]string); ok {
		if f.value.Kind() != reflect.Slice {
			return fmt.Errorf("a list stands where one value should")
		}
		f.value.Set(reflect.ValueOf(f.addresses(list)))
		return nil
	}
	text := fmt.Sprint(v)
	switch f.value.Interface().(type) {
	case string:
		if f.words != nil {
			text = strings.ToLower(strings.TrimSpace(text))
		}
		f.value.SetString(atHome(f.addresses([]string{text})[0]))
	case []string:
		list := []string{}
		for part := range strings.SplitSeq(text, ",") {
			if part = strings.TrimSpace(part); part != "" {
				list = append(list, part)
			}
		}
		f.value.Set(reflect.ValueOf(f.addresses(list)))
	case int:
		n, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", text)
		}
		f.value.SetInt(int64(n))
	case time.Duration:
		d, err := ParseDuration(text)
		if err != nil {
			return err
		}
		f.value.SetInt(int64(d))
	case Size:
		s, err := ParseSize(text)
		if err != nil {
			return err
		}
		f.value.SetInt(int64(s))
	default:
		return fmt.Errorf("no value can be a %s", f.value.Type())
	}
	return nil
}

// addresses adds the field's default port to each address that has none.
func (f field) addresses(list []string) []string {
	if f.port == "" {
		return list
	}
	out := make([]string, len(list))
	for i, a := range list {
		if out[i] = a; a != "" && (!strings.Contains(a, ":") || net.ParseIP(a) != nil) {
			out[i] = net.JoinHostPort(a, f.port)
		}
	}
	return out
}

// atHome replaces a ~ at a path's beginning by the home directory, as a shell does.
func atHome(path string) string {
	rest, ok := strings.CutPrefix(path, "~/")
	if home, err := os.UserHomeDir(); ok && err == nil {
		return filepath.Join(home, rest)
	}
	return path
}

// kind is how help names the leaf's type.
func (f field) kind() string {
	switch f.value.Interface().(type) {
	case []string, List:
		return "list"
	case int:
		return "number"
	case time.Duration:
		return "duration"
	case Size:
		return "size"
	}
	return "text"
}
