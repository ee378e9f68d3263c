package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

const (
	machinery = "k8s.io/apimachinery/pkg/"
	meta      = machinery + "apis/meta/v1"
)

// The type declarations of one release.
type source struct {
	// By import path and name: "k8s.io/api/core/v1.Pod".
	types map[string]declaration
	// By import path.
	apiVersions map[string]string
}

type declaration struct {
	pkg, name string
	imports   map[string]string
	body      ast.Expr
	// A slice that is wrapped in a message, to be the value of a map.
	isWrapped bool
}

func parseRelease(api, apimachinery string) source {
	s := source{map[string]declaration{}, map[string]string{meta: "meta.k8s.io/v1"}}
	for _, dir := range glob(api, "*/v[0-9]*") {
		if relative, _ := filepath.Rel(api, dir); !strings.HasPrefix(relative, "testdata") {
			s.parsePackage(dir, "k8s.io/api/"+relative)
		}
	}
	for _, relative := range []string{"apis/meta/v1", "types"} {
		s.parsePackage(filepath.Join(apimachinery, "pkg", relative), machinery+relative)
	}
	return s
}

func glob(dir, pattern string) []string {
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil {
		log.Fatal(err)
	}
	return found
}

func (s source) parsePackage(dir, pkg string) {
	for _, name := range glob(dir, "*.go") {
		if base := filepath.Base(name); strings.Contains(base, "generated") || strings.HasSuffix(base, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			log.Fatal(err)
		}
		imports := map[string]string{}
		for _, spec := range file.Imports {
			imported, _ := strconv.Unquote(spec.Path.Value)
			if spec.Name != nil {
				imports[spec.Name.Name] = imported
			} else {
				imports[path.Base(imported)] = imported
			}
		}
		for _, decl := range file.Decls {
			if group, ok := decl.(*ast.GenDecl); ok {
				s.declare(pkg, imports, group)
			}
		}
	}
}

func (s source) declare(pkg string, imports map[string]string, group *ast.GenDecl) {
	for _, spec := range group.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			isWrapped := strings.Contains(group.Doc.Text(), "+protobuf.nullable=true")
			s.types[pkg+"."+spec.Name.Name] = declaration{pkg, spec.Name.Name, imports, spec.Type, isWrapped}
		case *ast.ValueSpec:
			if spec.Names[0].Name == "GroupName" {
				name, _ := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
				s.apiVersions[pkg] = path.Join(name, path.Base(pkg))
			}
		}
	}
}

// The import path and name of a type that `d` refers to; empty if `expr` is not a name.
func (d declaration) resolve(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.Ident:
		return d.pkg + "." + expr.Name
	case *ast.SelectorExpr:
		return d.imports[expr.X.(*ast.Ident).Name] + "." + expr.Sel.Name
	}
	return ""
}
