package released

import (
	"reflect"
	"testing"
)

var _ Host = (*WorkloadsHost)(nil)

func TestEachReleasedSettingReachesTheLiveHost(t *testing.T) {
	for i := range reflect.TypeFor[WorkloadsConfig]().NumField() {
		var c WorkloadsConfig
		field, name := reflect.ValueOf(&c).Elem().Field(i), reflect.TypeOf(c).Field(i).Name
		switch field.Kind() {
		case reflect.String:
			field.SetString("set")
		case reflect.Bool:
			field.SetBool(true)
		case reflect.Int64:
			field.SetInt(1)
		case reflect.Func:
			field.Set(reflect.MakeFunc(field.Type(), nil))
		default:
			field.Set(reflect.New(field.Type().Elem()))
		}
		if reflect.ValueOf(c.live()).IsZero() {
			t.Errorf("%s is dropped", name)
		}
	}
}
