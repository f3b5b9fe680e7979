//! What the code for each kind of web server (`../servers`) needs to render picored's files. `template` has the
//! language of the templates. `hand_over` and `relay` have the values that the templates of all web servers use.

pub mod hand_over;
pub mod relay;
pub mod template;
