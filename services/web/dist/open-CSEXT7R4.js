import{a}from"./chunk-TA5SJMNN.js";import"./chunk-UCMHGEGF.js";import"./chunk-KZFVGBKR.js";import"./chunk-TH3YPC2O.js";import"./chunk-SQE76S5B.js";export{a as open};
