//! The daemon tells a child which marks to set for the web server.
