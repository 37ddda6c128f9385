//! Measures product code. Blank lines, comments and code that is compiled only for tests do not count.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, Block, FnArg, Item, Meta, Signature, Type};

use super::figures::Figures;
use crate::engine::ENGINE;
use crate::source;

/// Longer functions, and types with more methods, are listed with their own limits.
const FUNCTION_LINES: usize = 70;
const METHODS: usize = 120;
const ENGINE_METHODS: usize = 100;

/// Returns the large types and long functions of the crates outside `tests` and `fuzz`.
pub(super) fn product() -> Result<Figures> {
    let mut figures = Figures::default();
    for manifest in source::files("")? {
        let dir = manifest.with_file_name("");
        let is_product = !dir.starts_with("tests") && !dir.starts_with("fuzz") && dir != Path::new("");
        if manifest.ends_with("Cargo.toml") && is_product {
            let name = dir.to_string_lossy();
            let name = name.trim_end_matches('/');
            let mut files = Vec::new();
            for path in source::rust_files(name)? {
                if path.starts_with(dir.join("src")) || path == dir.join("build.rs") {
                    files.push((source::read(&path)?, path));
                }
            }
            figures.0.extend(one_crate(name, &files)?.0);
        }
    }
    Ok(figures)
}

fn one_crate(name: &str, files: &[(String, PathBuf)]) -> Result<Figures> {
    let mut measured = Vec::new();
    for (text, path) in files {
        measured.push((
            path,
            File::of(path, text).with_context(|| path.display().to_string())?,
        ));
    }
    let test_modules: Vec<_> = measured
        .iter()
        .flat_map(|(_, file)| file.test_modules.clone())
        .collect();
    measured.retain(|(path, _)| {
        !test_modules
            .iter()
            .any(|it| path.with_extension("").starts_with(it))
    });

    let (mut figures, mut methods) = (BTreeMap::new(), BTreeMap::new());
    for (path, file) in measured {
        for (function, lines) in file.functions {
            let lines = count(&file.is_code[lines]);
            if lines > FUNCTION_LINES {
                // Functions of one name in one file share a limit.
                let key = format!("function {} {function}", path.display());
                *figures.entry(key).or_default() += lines;
            }
        }
        let is_engine = path.with_extension("").starts_with(ENGINE);
        let (place, most) = if is_engine {
            (ENGINE, ENGINE_METHODS)
        } else {
            (name, METHODS)
        };
        for owner in file.method_owners {
            *methods
                .entry((format!("methods {place} {owner}"), most))
                .or_default() += 1;
        }
    }
    let large = methods.into_iter().filter(|((_, most), count)| count > most);
    figures.extend(large.map(|((key, _), count)| (key, count)));
    Ok(Figures(figures))
}

fn count(is_code: &[bool]) -> usize {
    is_code.iter().filter(|is_code| **is_code).count()
}

#[derive(Default)]
struct File {
    /// One entry for each line.
    is_code: Vec<bool>,
    functions: Vec<(String, std::ops::Range<usize>)>,
    /// The type of each method. A free function whose first parameter is `&mut Type` counts as one of its methods.
    method_owners: Vec<String>,
    /// The paths, without extension, of the modules that only tests compile.
    test_modules: Vec<PathBuf>,
    /// The directory of this file's modules.
    modules: PathBuf,
}

impl File {
    fn of(path: &Path, text: &str) -> Result<Self> {
        let is_root = path.ends_with("src/lib.rs") || path.ends_with("src/main.rs");
        let lines = text.lines().map(str::trim);
        let mut file = Self {
            is_code: lines
                .map(|line| !line.is_empty() && !line.starts_with("//"))
                .collect(),
            modules: if is_root {
                path.with_file_name("")
            } else {
                path.with_extension("")
            },
            ..Self::default()
        };
        file.visit_file(&syn::parse_file(text)?);
        Ok(file)
    }

    fn exclude(&mut self, code: &impl Spanned) {
        let span = code.span();
        self.is_code[span.start().line - 1..span.end().line].fill(false);
    }

    fn add_function(&mut self, signature: &Signature, body: &Block) {
        let lines = signature.fn_token.span.start().line - 1..body.brace_token.span.close().end().line;
        self.functions.push((signature.ident.to_string(), lines));
    }
}

impl Visit<'_> for File {
    fn visit_item(&mut self, item: &Item) {
        if !is_test_only(attributes(item)) {
            return visit::visit_item(self, item);
        }
        self.exclude(item);
        if let Item::Mod(module) = item {
            self.test_modules
                .push(self.modules.join(module.ident.to_string()));
        }
    }

    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        self.add_function(&function.sig, &function.block);
        if let Some(FnArg::Typed(first)) = function.sig.inputs.first()
            && let Type::Reference(reference) = &*first.ty
            && reference.mutability.is_some()
        {
            self.method_owners.extend(type_name(&reference.elem));
        }
    }

    fn visit_item_impl(&mut self, block: &syn::ItemImpl) {
        for item in &block.items {
            match item {
                syn::ImplItem::Fn(method) if is_test_only(&method.attrs) => self.exclude(method),
                syn::ImplItem::Fn(method) => {
                    self.add_function(&method.sig, &method.block);
                    self.method_owners.extend(type_name(&block.self_ty));
                }
                _ => {}
            }
        }
    }

    fn visit_trait_item_fn(&mut self, method: &syn::TraitItemFn) {
        if let Some(body) = &method.default {
            self.add_function(&method.sig, body);
        }
    }
}

fn type_name(ty: &Type) -> Option<String> {
    let Type::Path(ty) = ty else { return None };
    Some(ty.path.segments.last()?.ident.to_string())
}

fn attributes(item: &Item) -> &[Attribute] {
    match item {
        Item::Const(syn::ItemConst { attrs, .. })
        | Item::Enum(syn::ItemEnum { attrs, .. })
        | Item::Fn(syn::ItemFn { attrs, .. })
        | Item::Impl(syn::ItemImpl { attrs, .. })
        | Item::Macro(syn::ItemMacro { attrs, .. })
        | Item::Mod(syn::ItemMod { attrs, .. })
        | Item::Static(syn::ItemStatic { attrs, .. })
        | Item::Struct(syn::ItemStruct { attrs, .. })
        | Item::Trait(syn::ItemTrait { attrs, .. })
        | Item::Type(syn::ItemType { attrs, .. })
        | Item::Use(syn::ItemUse { attrs, .. }) => attrs,
        _ => &[],
    }
}

fn is_test_only(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident("cfg") => {
            ["test", "fuzzing", "any(test,fuzzing)"].contains(&&*list.tokens.to_string().replace(' ', ""))
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measure(files: &[(&str, &str)]) -> Result<String> {
        let files = files.iter().map(|(path, text)| ((*text).to_owned(), path.into()));
        Ok(one_crate("a", &files.collect::<Vec<_>>())?.to_string())
    }

    #[test]
    fn code_counts_wherever_it_is_and_tests_do_not() -> Result<()> {
        let long = |name| format!("fn {name}() {{\n{}}}\n", "g();\n".repeat(69));
        let (hidden, counted) = (long("hidden"), long("counted"));
        let lib = format!(
            "#[cfg(any(test, fuzzing))]\nmod samples;\nmod b;\n#[cfg(test)]\nmod tests {{\n{hidden}}}\n{counted}"
        );
        let b = format!(
            "impl B {{\n#[cfg(test)]\n{hidden}}}\n#[cfg(test)]\nmod tests;\n#[cfg(not(test))]\n{counted}"
        );
        let files = [
            ("a/src/lib.rs", &*lib),
            ("a/src/samples.rs", "mod deep;"),
            ("a/src/samples/deep.rs", &hidden),
            ("a/src/b.rs", &b),
            ("a/src/b/tests.rs", &hidden),
        ];
        assert_eq!(
            measure(&files)?,
            "function a/src/b.rs counted 71\nfunction a/src/lib.rs counted 71\n"
        );
        Ok(())
    }

    #[test]
    fn only_functions_over_the_limit_are_listed() -> Result<()> {
        let function =
            |name, lines: usize| format!("fn {name}() {{\n// Why.\n{}}}\n", "g();\n".repeat(lines - 2));
        let text = format!("{}impl A {{\n{}}}", function("fits", 70), function("long", 71));
        assert_eq!(
            measure(&[("a/src/lib.rs", &text)])?,
            "function a/src/lib.rs long 71\n"
        );
        Ok(())
    }

    #[test]
    fn methods_add_up_across_files_traits_and_free_functions() -> Result<()> {
        let inherent = format!("impl A {{ {} }}", "fn f() {}".repeat(119));
        let rest = "impl<'a> T for b::A<'a> { fn f() {} } fn read(a: &A) {} fn write(a: &mut A) {}";
        assert_eq!(
            measure(&[("a/src/lib.rs", &inherent), ("a/src/b.rs", rest)])?,
            "methods a A 121\n"
        );
        assert_eq!(measure(&[("a/src/lib.rs", &inherent)])?, "");
        assert_eq!(
            measure(&[(&format!("{ENGINE}.rs"), &inherent)])?,
            format!("methods {ENGINE} A 119\n")
        );
        Ok(())
    }
}
