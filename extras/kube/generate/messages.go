package main

import (
	"go/ast"
	"log"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Fields by their protobuf number.
type message map[int]field

type field struct{ name, kind, presence string }

const (
	omit = " omit"
	null = " null"
)

var scalars = map[string]string{"string": "string", "bool": "bool", "int32": "int", "int64": "int"}

// Types with a JSON form of their own.
var special = map[string]string{
	meta + ".Time":                        "time",
	meta + ".MicroTime":                   "microtime",
	meta + ".FieldsV1":                    "raw",
	machinery + "runtime.RawExtension":    "raw",
	machinery + "api/resource.Quantity":   "quantity",
	machinery + "util/intstr.IntOrString": "intorstring",
}

// The kinds that have object metadata, and all that they contain.
func (s source) messages() map[string]message {
	found := map[string]message{}
	for _, d := range s.types {
		if body, ok := d.body.(*ast.StructType); ok {
			has := func(name string) bool {
				return slices.ContainsFunc(body.Fields.List, func(f *ast.Field) bool { return d.resolve(f.Type) == name })
			}
			if has(meta+".TypeMeta") && has(meta+".ObjectMeta") {
				s.addMessage(d, found)
			}
		}
	}
	return found
}

// Returns the message's name.
func (s source) addMessage(d declaration, found map[string]message) string {
	name := s.apiVersions[d.pkg] + "." + d.name
	if found[name] != nil {
		return name
	}
	found[name] = message{}
	for _, f := range d.body.(*ast.StructType).Fields.List {
		if d.resolve(f.Type) == meta+".TypeMeta" {
			continue
		}
		text, _ := strconv.Unquote(f.Tag.Value)
		json := strings.Split(reflect.StructTag(text).Get("json"), ",")
		protobuf := strings.Split(reflect.StructTag(text).Get("protobuf"), ",")
		if len(protobuf) < 2 || json[0] == "-" {
			log.Fatalf("%s: unsupported tag %s", name, text)
		}
		number, err := strconv.Atoi(protobuf[1])
		if _, taken := found[name][number]; taken || err != nil {
			log.Fatalf("%s: bad field number in %s", name, text)
		}
		if json[0] == "" && len(f.Names) > 0 {
			json[0] = f.Names[0].Name
		} else if json[0] == "" {
			json[0] = "-"
		}
		kind := s.kindOf(d, f.Type, found)
		found[name][number] = field{json[0], kind, presence(f.Type, kind, json[1:])}
	}
	return name
}

// How encoding/json treats the field's zero value.
func presence(expr ast.Expr, kind string, options []string) string {
	_, isPointer := expr.(*ast.StarExpr)
	isCollection := strings.HasPrefix(kind, "[]") || strings.HasPrefix(kind, "{}") || kind == "bytes" || kind == "strings"
	isScalar := kind == "string" || kind == "bool" || kind == "int"
	omitEmpty, omitZero := slices.Contains(options, "omitempty"), slices.Contains(options, "omitzero")
	switch {
	case !omitEmpty && !omitZero && (isPointer || isCollection):
		return null
	case !isPointer && (omitZero || omitEmpty && (isScalar || isCollection)):
		return omit
	}
	return ""
}

func (s source) kindOf(d declaration, expr ast.Expr, found map[string]message) string {
	switch expr := expr.(type) {
	case *ast.StarExpr:
		return s.kindOf(d, expr.X, found)
	case *ast.ArrayType:
		if element, ok := expr.Elt.(*ast.Ident); ok && element.Name == "byte" {
			return "bytes"
		}
		return "[]" + s.kindOf(d, expr.Elt, found)
	case *ast.MapType:
		return "{}" + s.kindOf(d, expr.Value, found)
	case *ast.Ident:
		if kind, ok := scalars[expr.Name]; ok {
			return kind
		}
	}
	name := d.resolve(expr)
	if kind, ok := special[name]; ok {
		return kind
	}
	target, ok := s.types[name]
	if !ok {
		log.Fatalf("%s.%s: unsupported type %s", d.pkg, d.name, name)
	}
	if _, ok := target.body.(*ast.StructType); ok {
		return s.addMessage(target, found)
	}
	kind := s.kindOf(target, target.body, found)
	if target.isWrapped && kind == "[]string" {
		return "strings"
	}
	return kind
}
