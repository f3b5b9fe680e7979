/* For scripts/dev/static: puts the code that the daemon never runs in one place, behind the daemon's.
 *
 * At a page fault, Linux maps the 64 KiB around the page. That code would otherwise become resident with its
 * neighbours. The patterns match the mangled names of src/tools/ and src/history/archive/. cargo does not notice a
 * change to this file: touch src/main.rs.
 */
SECTIONS {
    .text.commands : {
        /* The compiler merges equal functions, so the daemon may run library code that is named after a tool's type.
         * That comes first, next to the daemon's own. The digit is the length of the crate's name. */
        *(.text.*7raw_vec*tools* .text.*7raw_vec*history*archive*)
        *(.text.*4core*tools* .text.*5alloc*tools* .text.*4core*history*archive* .text.*5alloc*history*archive*)
        /* The client's half of the control socket, and JSON for people. */
        *(.text.*7control*9SliceRead* .text.*9SliceRead*7control* .text.*7control7request*9Serialize9serialize*)
        *(.text.*15PrettyFormatter*)
        *(.text.*picored*tools* .text.*history*archive*)
        /* The files of the status page. */
        *(.rodata.*picored*tools*status_page*assets*)
    }
} INSERT AFTER .text;
