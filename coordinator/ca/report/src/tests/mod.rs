mod chain;
mod facts;
mod fixture;
mod frozen;
mod judging;
mod strict;
