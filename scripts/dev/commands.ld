/* For scripts/dev/static: puts the code that the daemon never runs into a segment of its own.
 *
 * At a page fault, Linux maps 64 KiB or more around the page, but only within its segment. That code would otherwise
 * become resident with its neighbours. The patterns match mangled names, in which a digit is the length of the next
 * word. cargo does not notice a change to this file: touch src/main.rs.
 */
SECTIONS {
    /* The compiler merges equal functions, so the daemon may run a method of Vec that is named after a tool's type. */
    .text.shared : { *(.text.*7raw_vec* .text._RNvM*5alloc3vec*) }

    /* The linker begins a new segment after a gap. */
    .text.commands (. + 2 * CONSTANT(MAXPAGESIZE)) : {
        *(.text.*picored*tools* .text.*history*archive* .text.*6driver8blocking*)
        /* The client's half of the control socket. */
        *(.text.*7control*9SliceRead* .text.*9SliceRead*7control* .text.*7control7request*9Serialize9serialize*)
        /* The files of the status page. */
        *(.rodata.*picored*tools*status_page*assets*)
    }
} INSERT AFTER .text;
