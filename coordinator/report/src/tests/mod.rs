mod chain;
mod facts;
mod fixture;
mod judging;
