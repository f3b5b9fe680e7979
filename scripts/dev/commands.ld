/* For scripts/dev/static: puts the code that the daemon never runs in one place, behind the daemon's.
 *
 * At a page fault, Linux maps the 64 KiB around the page. That code would otherwise become resident with its
 * neighbours. The patterns match the mangled names of src/tools/ and src/history/archive/. cargo does not notice a
 * change to this file: touch src/main.rs.
 */
SECTIONS {
    .text.commands : {
        *(.text.*picored*tools* .text.*history*archive*)
        /* Only the commands read replies, but that code is generated beside their types. */
        *(.text.*control*read_field* .text.*Fields*control*)
    }
} INSERT AFTER .text;
