#!/usr/bin/env python3
"""The checks of check.py find what they are for."""
import os
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import check  # noqa: E402


class CheckTest(unittest.TestCase):
    def breaches(self, **files):
        with tempfile.TemporaryDirectory() as root:
            for name, text in files.items():
                path = os.path.join(root, name.replace("__", "/").replace("_dot_", "."))
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "w") as f:
                    f.write(text)
            return list(check.breaches(root))

    def test_unregistered_test_is_found(self):
        found = self.breaches(tests__a__x_test_dot_cc="", tests__a__CMakeLists_dot_txt="shoal_test(y SOURCES yx_test.cc)")
        self.assertEqual(len(found), 1)
        self.assertIn("tests/a/x_test.cc", found[0])

    def test_commented_registration_does_not_count(self):
        found = self.breaches(tests__x_test_dot_cc="", tests__CMakeLists_dot_txt="# shoal_test(x SOURCES x_test.cc)")
        self.assertEqual(len(found), 1)

    def test_registered_by_a_folder_above(self):
        self.assertEqual([], self.breaches(common__rpc__a_dot_cc="", common__CMakeLists_dot_txt="add_library(c rpc/a.cc)"))

    def test_long_file_is_found(self):
        found = self.breaches(common__a_dot_h="\n" * 1001)
        self.assertEqual(len(found), 1)
        self.assertIn("1001", found[0])

    def test_class_without_comment_is_found(self):
        text = ("namespace shoal {\n\nclass A {\n  struct Inner { int x; };\n};\n"
                "// What B is.\nclass B : public A {\n};\nclass C;\n"
                "// T.\ntemplate <typename X>\nstruct T { X x; };\n"
                "enum class E { kA };\n\nstruct D final : A {\n};\n}\n")
        found = self.breaches(common__a_dot_h=text)
        self.assertEqual(2, len(found), found)
        self.assertIn("A has no contract", found[0])
        self.assertIn("D has no contract", found[1])

    def test_a_read_of_another_process_on_the_loop_is_found(self):
        header = "std::string ReadProc(uint32_t pid);\nbool ParseKill(std::string_view status);\n"
        source = ("bool IsBusy(uint32_t pid) { return ParseKill(ReadProc(pid)); }\n"
                  "Task<bool> Fs::Asks(uint32_t pid) {\n  co_return co_await reader.Ask(false, [pid] { return IsBusy(pid); });\n}\n"
                  "bool Fs::Parses(std::string text) { return ParseKill(text); }\n"
                  "bool Fs::Reads(uint32_t pid) {\n  return IsBusy(pid);\n}\n"
                  'void Opens(MountFs& fs) {\n  open("/proc/1/maps");\n}\n')
        found = self.breaches(fuse__proc__files_dot_h=header, fuse__fs__a_dot_cc=source, fuse__CMakeLists_dot_txt="fs/a.cc")
        self.assertEqual(["Fs::Reads", "Opens"], [one.split()[1] for one in found])

    def test_two_fault_points_of_one_name_are_found(self):
        found = self.breaches(common__a_dot_h='FAULT_POINT("a:b");', common__b_dot_h='FAULT_POINT("a:b");')
        self.assertEqual(1, len(found), found)
        self.assertIn("both have the fault point a:b", found[0])

    def test_dead_references_of_docs_are_found(self):
        page = ("[a](docs/a.md#a-heading) [b](docs/b.md) [c](docs/a.md#c) `common/a.h` `common/gone.h`\n"
                "```\n`common/example.h`\n```\n")
        glossary = "| a | | `A`, `common/a.h` |\n| b | | `X::B`, `common/a.h` |\n"
        found = self.breaches(README_dot_md=page, docs__a_dot_md="## A `heading`\n", common__a_dot_h="struct A;",
                              docs__internals__glossary_dot_md=glossary)
        self.assertEqual(4, len(found), found)
        for breach, part in zip(found, ("docs/b.md", "docs/a.md#c", "common/gone.h", "X::B"), strict=True):
            self.assertIn(part, breach)

    def test_the_other_pages_at_the_top_are_checked(self) -> None:
        found = self.breaches(CONTRIBUTING_dot_md="[a](a.md)", SECURITY_dot_md="[b](b.md)", common__a_dot_h="struct A;")
        self.assertEqual(["CONTRIBUTING.md links to a.md, which does not exist",
                          "SECURITY.md links to b.md, which does not exist"], found)

    def test_includes_against_the_order_are_found(self) -> None:
        page = "## Order of the folders\n\n| `common/` | `low` `high` `gone` |\n"
        found = self.breaches(docs__internals__architecture_dot_md=page, common__new__c_dot_h="",
                              common__low__a_dot_h='#include "common/high/b.h"\n#include "common/low/a.h"\n',
                              common__high__b_dot_h='#include "common/low/a.h"\n')
        self.assertEqual(3, len(found), found)
        parts = ("common/new has no place", "orders common/gone", "common/low/a.h includes common/high/b.h")
        for breach, part in zip(found, parts, strict=True):
            self.assertIn(part, breach)

    def test_a_page_without_the_order_is_found(self) -> None:
        found = self.breaches(docs__internals__architecture_dot_md="# Architecture\n", common__a_dot_h="struct A;")
        self.assertEqual(1, len(found), found)
        self.assertIn("has no table", found[0])

    def test_a_short_circuit_in_a_range_is_found(self) -> None:
        loops = "for (const std::string& a : b.empty() && c().empty() ? d : e) f();\nfor (auto&& a : b()) c = c || a;\n"
        found = self.breaches(**{"common__a.h": loops})
        self.assertEqual(1, len(found), found)
        self.assertIn("a.h:1: GCC 16.2 miscompiles", found[0])

    def test_string_fields_are_found(self):
        found = self.breaches(common__proto__a_dot_proto="message A {\n  string name = 1;\n  bytes path = 2;  // a string\n}\n")
        self.assertEqual(1, len(found), found)
        self.assertIn("field name is a string", found[0])

    def test_functions_of_c_are_complete(self):
        header = "int shoal_a(int x);\nconst char* shoal_b(\n  void);\ntypedef int (*shoal_t)(int);\n/* shoal_c() */\n"
        found = self.breaches(client__include__shoal__shoal_dot_h=header, client__libshoal_dot_map="shoal_a; shoal_d;",
                              client__libshoal_dot_3="shoal_a shoal_b", tests__cluster__install__calls_dot_c="shoal_b()")
        self.assertEqual(3, len(found), found)
        for breach, part in zip(found, ("map lacks shoal_b", "exports shoal_d", "calls.c lacks shoal_a"), strict=True):
            self.assertIn(part, breach)

    def test_empty_tree_is_a_breach(self):
        self.assertEqual(1, len(self.breaches()))


if __name__ == "__main__":
    unittest.main()
